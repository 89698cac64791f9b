//! The key `build`, and the files that a builder receives.

use std::os::unix::fs::symlink;

use compose::build::{Build, Context};
use compose::plan::Pull;

use crate::Directory;

fn build(directory: &Directory) -> Build {
    directory.plan().instances.remove(0).build.unwrap()
}

/// Returns the paths in the tarball of a context.
fn packed(context: &Context) -> String {
    let mut tarball = Vec::new();
    context.pack(&mut tarball).unwrap();

    let mut archive = tar::Archive::new(tarball.as_slice());
    let entries = archive.entries().unwrap().map(Result::unwrap);
    Vec::from_iter(entries.map(|entry| entry.path().unwrap().display().to_string())).join(" ")
}

#[test]
fn the_name_and_the_policy_decide_between_a_pull_and_a_build() {
    let directory = Directory::new(
        "services:
  A: {build: ., pull_policy: always}
  b: {build: ., image: team/b}
  c: {build: ., image: team/c, pull_policy: build}
  d: {image: shop-a, pull_policy: never}",
    );

    let instances = directory.plan().instances;
    let found = instances
        .iter()
        .map(|instance| (instance.image.name.as_str(), instance.pull, instance.build.is_some()));
    assert_eq!(
        Vec::from_iter(found),
        [
            ("shop-a", Pull::Never, true),
            ("team/b", Pull::Missing, true),
            ("team/c", Pull::Build, true),
            ("shop-a", Pull::Never, false),
        ]
    );

    let error = Directory::new("services: {a: {image: x, pull_policy: build}}").error();
    assert!(error.contains("pull_policy: no service builds this image"), "{error}");
}

#[test]
fn only_different_builds_of_one_image_cause_a_warning() {
    let warnings = |context: &str| {
        let services = format!("a: {{image: x, build: a}}, b: {{image: x, build: {context}}}");
        Directory::new(&format!("services: {{{services}}}")).plan().warnings.join("\n")
    };

    assert_eq!(warnings("a"), "");
    assert!(warnings("b").contains("services.a.build: b builds another image"));
}

#[test]
fn later_files_and_variables_complete_a_build() {
    let directory = Directory::new("include: [web/compose.yaml]");
    directory.write("web/compose.yaml", "services: {web: {build: {args: [A=1, B, C, D=1]}}}");
    directory.write("web/.env", "B=2");
    directory.write("compose.override.yaml", "services: {web: {build: {args: {D: 4}, target: 5}}}");

    let recipe = build(&directory).recipe;
    assert_eq!(recipe.context, directory.0.path().join("web").to_str().unwrap());
    assert_eq!(recipe.target.as_deref(), Some("5"));
    assert_eq!(
        Vec::from_iter(recipe.args.values().map(Option::as_deref)),
        [Some("1"), Some("2"), None, Some("4")]
    );
}

#[test]
fn unsupported_keys_only_prevent_a_plan_if_the_image_cannot_be_pulled() {
    let keys = "build: {context: 'https://token@host/a.git', ssh: [default], network: none, tags: [x],
        args: [a-b=1], secrets: [unknown], additional_contexts: [base=service:x], privileged: false}";

    let error = Directory::new(&format!("services: {{a: {{{keys}}}}}")).error();
    let places = error.lines().skip(1).map(|line| line.trim().split_once(':').unwrap().0);
    assert_eq!(
        Vec::from_iter(places.map(|place| place.strip_prefix("services.a.build.").unwrap())),
        ["additional_contexts.base", "args", "context", "network", "secrets", "ssh"]
    );
    assert!(!error.contains("token"), "{error}");

    let directory = Directory::new(&format!("services: {{a: {{image: x, {keys}}}}}"));
    assert!(directory.plan().warnings.iter().any(|text| text.contains("can only be pulled")));
    let error = build(&directory).inputs(None).unwrap_err().to_string();
    assert_eq!(error.lines().count(), 6, "{error}");
}

#[test]
fn secrets_are_only_read_for_a_build() {
    let directory = Directory::new(
        "services: {a: {build: {dockerfile_inline: FROM x, secrets: [key, {source: token, target: npm}]}}}
secrets: {key: {file: key.txt}, token: {environment: TOKEN}}",
    );
    let error = || build(&directory).inputs(None).unwrap_err().to_string();

    assert!(error().contains("key.txt"), "{}", error());
    directory.write("key.txt", "one");
    assert!(error().contains("needs the variable TOKEN"), "{}", error());
    directory.write(".env", "TOKEN=two");

    let secrets = build(&directory).inputs(None).unwrap().secrets;
    assert_eq!((&secrets["key"][..], &secrets["npm"][..]), (&b"one"[..], &b"two"[..]));
}

#[test]
fn ignored_files_are_neither_packed_nor_counted() {
    let directory =
        Directory::new("services: {a: {build: {context: app, additional_contexts: [more=more]}}}");
    for name in ["app/Dockerfile", "app/.env", "app/data/keep", "app/src/main", "more/a", "more/b"]
    {
        directory.write(name, "");
    }
    directory.write("app/data/big", vec![0; 1 << 20]);
    directory.write("app/.dockerignore", ".*\ndata\n!data/keep");
    directory.write("more/.dockerignore", "a");
    symlink("../more", directory.0.path().join("app/link")).unwrap();

    let inputs = build(&directory).inputs(Some(100_000)).unwrap();
    assert_eq!(packed(&inputs.context), "Dockerfile data/keep link src src/main");
    assert_eq!(packed(&inputs.further["more"]), ".dockerignore b");

    directory.write("app/Dockerfile.dockerignore", "*\n!data");
    let error = build(&directory).inputs(Some(100_000)).unwrap_err().to_string();
    assert!(error.contains("app is larger than") && error.contains("--copy-limit"), "{error}");
    assert_eq!(packed(&build(&directory).inputs(None).unwrap().context), "data data/big data/keep");
}
