import { type ApiRequest, call } from "../../api/client";
import { identify } from "../../state/session";
import { notify } from "../../ui/toasts";

/** Changes a credential of the caller. `onResult` runs before further requests, whose failure would lose new codes. */
export async function change<T>(
  request: ApiRequest,
  done: string,
  onResult?: (result: T) => void,
): Promise<void> {
  const { data } = await call<T>(request);
  onResult?.(data);
  notify("good", `${done}. Your other sessions have ended.`);
  await identify();
}
