//! The site of the manual, and the links that lead to it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::http::{Request, Response};
use lxd_server::api::with_web_interface;
use shared_api::health::Code;
use tower::ServiceExt;
use web_console::{Bundle, File};

const MANUAL: &str = "/documentation/";

#[tokio::test]
async fn the_manual_is_served_and_its_pages_are_not_cached() {
    assert_eq!(get("/documentation").await.headers()["location"], MANUAL);
    assert_eq!(get("/documentation/missing.html").await.status(), 404);
    for url in [MANUAL, "/documentation/failover.html", "/documentation/search.json"] {
        let response = get(url).await;
        assert_eq!(response.status(), 200, "{url}");
        assert_eq!(response.headers()["cache-control"], "no-cache", "{url}");
    }
}

#[tokio::test]
async fn links_lead_to_sections_of_the_manual() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let of_help = links_in(&root.join("../man/man1"));
    let of_console = links_in(&root.join("console/src/shell"));
    let of_doctor = Code::ALL.iter().map(|code| format!("problems.html#{code}"));
    assert!(of_help.contains("backups.html") && of_console.contains("protection.html"));

    for link in of_help.into_iter().chain(of_console).chain(of_doctor).chain(links_of_the_site()) {
        let (page, anchor) = link.split_once('#').unwrap_or((&link, ""));
        let response = get(&format!("{MANUAL}{page}")).await;
        let text = String::from_utf8_lossy(response.body());

        assert_eq!(response.status(), 200, "{link}: {text}");
        assert!(anchor.is_empty() || text.contains(&format!(" id=\"{anchor}\"")), "{link}");
    }
}

#[test]
fn the_manual_adds_less_than_a_mebibyte() {
    let size: usize = files_of_the_site().iter().map(|file| file.gzip.len()).sum();
    assert!(size < 1 << 20, "{size} bytes");
}

async fn get(url: &str) -> Response<Bytes> {
    let request = Request::get(url).body(Body::empty()).expect("a valid URL");
    let response = with_web_interface(Router::new(), None).oneshot(request).await;

    let (head, body) = response.expect("routers always respond").into_parts();
    Response::from_parts(head, to_bytes(body, usize::MAX).await.expect("a body in memory"))
}

/// Returns the links to the manual in the files of a folder, relative to the manual.
fn links_in(folder: &Path) -> BTreeSet<String> {
    let texts = fs::read_dir(folder)
        .expect("the folder exists")
        .map(|file| fs::read_to_string(file?.path()));
    // Man pages escape hyphens.
    let text = texts.collect::<Result<String, _>>().expect("the files are text").replace('\\', "");

    let links = text.split(MANUAL).skip(1).filter_map(|rest| rest.split(['"', ' ', '\n']).next());
    links.map(str::to_owned).collect()
}

/// Returns the relative links between the pages of the manual.
fn links_of_the_site() -> BTreeSet<String> {
    let mut links = BTreeSet::new();
    for page in files_of_the_site().iter().filter(|file| file.name.ends_with(".html")) {
        let text = String::from_utf8(page.decompress().expect("gzip")).expect("pages are text");
        let targets = text.split(" href=\"").skip(1).filter_map(|rest| rest.split('"').next());

        for target in targets.filter(|target| *target != "/ui/" && !target.contains("://")) {
            let file = if target.starts_with('#') { page.name } else { "" };
            links.insert(format!("{file}{target}"));
        }
    }
    links
}

fn files_of_the_site() -> &'static [File] {
    match web_console::MANUAL {
        Bundle::Files(files) => files,
        Bundle::Missing(reason) => panic!("{reason}"),
    }
}
