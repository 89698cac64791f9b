//! Services that use Docker's socket.

use crate::Directory;

const SOCKET: &str = "volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']";

fn warnings(stack: &Directory) -> String {
    stack.plan().warnings.join("\n")
}

#[test]
fn a_proxy_and_an_updater_are_left_out_with_their_objects_and_dependencies() {
    let stack = Directory::new(&format!(
        "services:
  proxy: {{image: 'traefik:3', pid: host, networks: [edge], ports: ['80:80'], {SOCKET}}}
  updater: {{image: containrrr/watchtower, {SOCKET}}}
  app: {{image: traefik/whoami, depends_on: [proxy]}}
networks: {{edge: {{driver: macvlan}}}}"
    ));

    let plan = stack.plan();
    assert_eq!(plan.omitted, ["proxy", "updater"]);
    assert_eq!(Vec::from_iter(plan.instances.iter().map(|instance| &instance.name)), ["app"]);
    assert!(plan.instances[0].dependencies.is_empty());
    for text in ["proxy: left out, because it needs Docker; an ingress", "lxc compose outdated"] {
        assert!(warnings(&stack).contains(text), "{}", warnings(&stack));
    }
}

#[test]
fn a_stack_that_only_serves_docker_has_no_plan() {
    let error =
        Directory::new(&format!("services: {{proxy: {{image: traefik, {SOCKET}}}}}")).error();
    assert!(error.contains("only works with Docker, like the whole stack; an ingress"), "{error}");
}

#[test]
fn a_dashboard_runs_without_the_socket_and_names_its_loss() {
    let image = "ghcr.io/gethomepage/homepage:v1";
    let stack = Directory::new(&format!("services: {{home: {{image: '{image}', {SOCKET}}}}}"));

    assert!(stack.plan().instances[0].devices.keys().all(|name| !name.starts_with("mount")));
    assert!(warnings(&stack).contains("is not mounted, because there is no Docker; the dashboard"));
}

#[test]
fn only_known_programs_do_without_the_files_of_docker_and_the_processes_of_the_host() {
    let stack = |image: &str| {
        Directory::new(&format!(
            "services:
  one: {{image: {image}, pid: host, uts: host, volumes: ['/var/lib/docker:/docker:ro']}}
  two: {{image: app}}"
        ))
    };

    assert_eq!(stack("gcr.io/cadvisor/cadvisor").plan().omitted, ["one"]);
    let text = warnings(&stack("netdata/netdata"));
    for part in ["/var/lib/docker is not mounted", "one.pid: ignored", "one.uts: ignored"] {
        assert!(text.contains(part), "{text}");
    }

    let error = stack("own").error();
    assert!(
        error.contains("has Docker's files") && error.contains("pid: not supported"),
        "{error}"
    );
}

#[test]
fn an_unknown_program_needs_one_of_the_overrides_that_its_error_names() {
    let stack = Directory::new(&format!(
        "services:
  one: {{image: own, {SOCKET}}}
  two: {{image: own, environment: {{DOCKER_HOST: 'tcp://guard:2375'}}}}
  guard: {{image: tecnativa/docker-socket-proxy, {SOCKET}}}"
    ));
    let error = stack.error();
    for text in ["[/dev/null:/var/run/docker.sock]", "services.two: uses Docker through guard"] {
        assert!(error.contains(text), "{error}");
    }

    stack.write(
        "compose.override.yaml",
        "services: {one: {volumes: [/dev/null:/var/run/docker.sock]}, two: {profiles: [docker]}}",
    );
    let plan = stack.plan();
    assert_eq!(plan.instances.len(), 1);
    assert!(plan.instances[0].devices.keys().all(|name| !name.starts_with("mount")));
}
