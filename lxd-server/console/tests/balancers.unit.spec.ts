import { expect, test } from "@playwright/test";
import {
  type Backend,
  type Balancer,
  type Port,
  type Routing,
  reroute,
  withBackend,
} from "../src/pages/network/balancers/balancer";

function backend(name: string, target_address: string): Backend {
  return { name, description: "", target_address, target_port: "" };
}

function port(listen_port: string, ...target_backend: string[]): Port {
  return { description: "", protocol: "tcp", listen_port, target_backend };
}

const ONE = backend("one", "10.0.0.1");
const WEB = port("80", "one", "two");
const MAIL = port("25", "one");
const BALANCER: Balancer = {
  network: "net",
  listen_address: "192.0.2.1",
  location: "",
  description: "",
  config: {},
  backends: [ONE, backend("two", "10.0.0.2")],
  ports: [WEB, MAIL, port("22", "two")],
};

function commandsOf(routing: Routing): string[] {
  return reroute("default", BALANCER, routing)
    .flatMap(({ command }) => command.split(" &&\n"))
    .map((line) =>
      line.replace(/^lxc network load-balancer|net 192.0.2.1 | --project.*/g, "").trim(),
    );
}

test("a removed backend leaves its ports, and takes those without another backend along", () => {
  expect(withBackend(BALANCER, ONE).ports).toEqual([port("80", "two"), port("22", "two")]);
});

test("the commands that replace a backend never leave a port with a missing backend", () => {
  expect(commandsOf(withBackend(BALANCER, ONE, backend("one", "10.0.0.9"), [WEB, MAIL]))).toEqual([
    "port remove tcp 80",
    "port remove tcp 25",
    "backend remove one",
    "backend add one 10.0.0.9",
    "port add tcp 80 one,two",
    "port add tcp 25 one",
  ]);
});

test("an unchanged backend needs no request", () => {
  expect(commandsOf(withBackend(BALANCER, ONE, { ...ONE }, [WEB, MAIL]))).toEqual([]);
});
