//! Generates the reference of entitlements from their table.

use std::fs;
use std::path::Path;

use shared_api::auth::{Entitlement, EntityType};

use crate::render::is_update;

const PAGE: &str = "entitlements.md";

const INTRODUCTION: &str = "# Entitlements

A [permission](access.md#how-permissions-work) grants one of these entitlements on an entity. Each heading is an entity type. \
An entitlement to change or use an entity includes viewing it.
";

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for kind in EntityType::ALL {
        page.push_str(&format!("\n## {kind}\n\n| Entitlement | Meaning |\n| --- | --- |\n"));
        for Entitlement { name, description, .. } in Entitlement::of(kind) {
            page.push_str(&format!("| `{name}` | {description} |\n"));
        }
    }
    page
}

#[test]
fn entitlement_reference_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../man/guide").join(PAGE);
    if is_update() {
        fs::write(&path, page()).expect("the page is written");
    }

    let kept = fs::read_to_string(&path).expect("the page exists");
    assert!(kept == page(), "{PAGE} is stale: run with UPDATE=1");
}
