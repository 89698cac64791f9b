import type { ComponentType, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Result } from "../state/query";
import { Loaded } from "../ui/status";

/** Returns a page whose code is only loaded when it opens. */
export function deferred<P extends object>(
  load: () => Promise<ComponentType<P>>,
): ComponentType<P> {
  return function Deferred(props: P): JSX.Element {
    const [result, setResult] = useState<Result<ComponentType<P>>>({});
    useEffect(() => {
      load().then(
        (data) => setResult({ data }),
        (error: unknown) => setResult({ error }),
      );
    }, []);

    return <Loaded result={result}>{(Page) => <Page {...props} />}</Loaded>;
  };
}
