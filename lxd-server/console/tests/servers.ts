// Servers on the third host, and the way of a browser into the network of the hosts.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { fileURLToPath } from "node:url";
import { expect } from "@playwright/test";
import { sh } from "./support";

export const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
export const HOST = "10.0.0.3";
/** The working directory of the servers, which only their host sees. */
export const HOME = "/run/servers";

/** Creates server.crt and server.key in `HOME`, and returns the certificate of their private CA. */
export function createCertificate(): string {
  const create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
  return sh(`mkdir ${HOME}; cd ${HOME}
      ${create} -subj /CN=authority -keyout authority.key -out authority.crt
      ${create} -subj /CN=server -keyout server.key -out server.crt -CA authority.crt -CAkey authority.key \\
          -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:${HOST}
      cat authority.crt`);
}

/** Starts a server in the place of the previous one, and waits until it listens. */
export async function serve(command: string, port: number): Promise<void> {
  const listeners = (): string => sh(`ss -Hltn src ${HOST}:${port}`);
  stopServer();
  await expect.poll(listeners).toBe("");

  sh(`cd ${HOME}; ${command} </dev/null >log 2>&1 & echo $! >pid`);
  await expect.poll(listeners).not.toBe("");
}

export function stopServer(): void {
  sh(`if [ -e ${HOME}/pid ]; then kill $(cat ${HOME}/pid); rm ${HOME}/pid; fi`);
}

/** Starts an HTTP proxy on the loopback interface, which only leads to these addresses of the hosts. */
export async function startProxy(addresses: string[]): Promise<Server> {
  const proxy = createServer((_, response) => response.destroy());
  proxy.on("connect", ({ url = "" }, client) => {
    client.on("error", () => client.destroy());
    if (!addresses.includes(url)) {
      client.destroy();
      return;
    }

    const script = `exec 3<>/dev/tcp/${url.replace(":", "/")}; cat <&0 >&3 & cat <&3 & wait -n; kill $(jobs -p)`;
    const words = ["--folder", process.env.DEMO_FOLDER ?? "", "outside", "bash", "-c", script];
    const tunnel = spawn(process.env.DEMO ?? "", words, { stdio: ["pipe", "pipe", "ignore"] });
    tunnel.stdin.on("error", () => client.destroy());
    client.on("close", () => tunnel.stdin.end());

    client.write("HTTP/1.1 200 OK\r\n\r\n");
    client.pipe(tunnel.stdin);
    tunnel.stdout.pipe(client);
  });

  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return proxy;
}
