//! The web interface in Debian's Chromium, with a page that takes the same steps as lxd-ui.

use std::fs::{self, File};

use anyhow::{Result, ensure};
use tests::{
    cluster::Cluster, daemon::LIMIT, flavour::Flavour, host::Host, rack::Rack, wait::wait_until,
};

const PAGE: &str = r#"<!doctype html><script type="module" src="/ui/assets/page.js"></script>"#;

/// Imports a certificate into the browser, which presents it to all sites instead of asking its user.
const CERTIFICATE: &str = r#"cd
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=browser -keyout browser.key -out browser.crt
openssl pkcs12 -export -passout pass:x -inkey browser.key -in browser.crt -out browser.pfx
mkdir -p .pki/nssdb
certutil -d sql:.pki/nssdb -N --empty-password
pk12util -d sql:.pki/nssdb -W x -i browser.pfx
mount -t tmpfs tmpfs /etc/chromium
mkdir -p /etc/chromium/policies/managed
echo '{"AutoSelectCertificateForUrls": ["{\"pattern\": \"*\", \"filter\": {}}"]}' \
    >/etc/chromium/policies/managed/certificate.json"#;

const OPTIONS: &str = "--headless --no-sandbox --disable-gpu --disable-quic --no-first-run --no-proxy-server \
    --disable-background-networking --disable-component-update --disable-sync --ignore-certificate-errors \
    --enable-logging=stderr --remote-debugging-port=0";

#[test]
fn browser_logs_in_and_opens_a_terminal_but_other_sites_are_rejected() -> Result<()> {
    let mut rack = Rack::new("chromium", Flavour::Ours, 2)?;
    let folder = rack.folder.join("ui");
    fs::create_dir_all(folder.join("assets"))?;
    fs::write(folder.join("index.html"), PAGE)?;
    fs::write(folder.join("assets/page.js"), include_str!("page.js"))?;
    for host in &mut rack.hosts {
        host.environment.push(("LXD_UI".to_owned(), folder.display().to_string()));
    }
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let first = &rack.hosts[0];
    let second = &rack.hosts[1];
    first.lxc(&["launch", "demo:busybox", "web", "--target", &second.name])?;
    first.sh(CERTIFICATE)?;
    let token = first.lxc(&["config", "trust", "add", "--name", "browser", "--quiet"])?;

    let seen = visit(first, &format!("https://{}/#{}", first.endpoint(), token.trim()))?;
    let expected = "at /ui/; untrusted; token 201; trusted; saved 202; \
        terminal 42, closed 1005 1005; events open, closed 1005";
    ensure!(seen == expected, "{seen}");

    // For the browser, the second member is another site than the first.
    let other_site = format!("https://{}", second.endpoint());
    let url = format!("{other_site}/ui/other/site#{}", first.endpoint());
    let seen = visit(first, &url)?;
    ensure!(seen == "events rejected", "{seen}");
    ensure!(!first.lxc(&["profile", "list"])?.contains("forged"));
    // The same requests succeed with the consent of the server, so they did have the certificate.
    first.lxc(&["config", "set", "core.https_allowed_origin", &other_site])?;
    let seen = visit(first, &url)?;
    ensure!(seen == "events open, closed 1005", "{seen}");
    ensure!(first.lxc(&["profile", "list"])?.contains("forged"));
    rack.finish()
}

/// Opens a URL in a new browser, and returns the result that the page writes to its console.
fn visit(host: &Host, url: &str) -> Result<String> {
    let log = host.folder.join("chromium.log");
    // A browser that is still ending keeps its profile locked.
    let profile = host.sh("mktemp -d -p ~")?;
    let mut chromium = host.command("chromium")?;
    chromium.args(OPTIONS.split(' ')).arg(format!("--user-data-dir={}", profile.trim()));
    let mut browser = host.spawn(chromium.arg(url).stderr(File::create(&log)?))?;
    let result = wait_until("the result of the page", LIMIT * 2, || {
        let log = fs::read_to_string(&log).ok()?;
        Some(log.split_once("<result>")?.1.split_once("</result>")?.0.to_owned())
    });
    browser.kill()?;
    browser.wait()?;
    result
}
