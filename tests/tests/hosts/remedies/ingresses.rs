//! Problems of ingresses, their routes and their certificates.

use anyhow::Result;

use super::Scene;
use super::problem::Source::{Doctor, Warnings};
use super::problem::find;
use super::server::OPENSSL;

const CREATE: &str = "lxc ingress create public";
const DELETE: &str = "lxc ingress delete public";

pub(super) fn missing_proxy(scene: &mut Scene) -> Result<()> {
    scene.sh(&format!(
        "{CREATE}; lxd shutdown; mount --bind /dev/null /usr/sbin/haproxy
        systemctl restart lxd; lxd waitready --timeout 60"
    ))?;

    let mut problem = find(scene, Doctor, "ingress-unavailable", "public: ")?;
    problem.shows(scene, "lxc ingress info", "haproxy")?;

    scene.sh("umount /usr/sbin/haproxy")?;
    problem.wait_gone(scene)?;
    scene.sh(DELETE).map(drop)
}

pub(super) fn deleted_backend(scene: &mut Scene) -> Result<()> {
    scene.sh(&format!(
        "{CREATE}; lxc init busybox gone; lxc ingress route add public a.example.test/api gone:80 tls=off
        lxc delete gone"
    ))?;

    let mut problem = find(scene, Warnings, "route-unavailable", "last backend was deleted")?;
    problem.shows(scene, "route show", "backends: []")?;
    problem.solve(scene)?;
    scene.sh(DELETE).map(drop)
}

/// The suite `ingress` renews certificates with an authority.
pub(super) fn missing_certificate(scene: &mut Scene) -> Result<()> {
    scene.sh(&format!("{CREATE}; lxc ingress route add public '*.example.test' bystander:80"))?;

    let mut problem = find(scene, Warnings, "ingress-certificate-failing", "is missing")?;
    problem.shows(scene, "renew", "acme.agree_tos")?;

    let name = "-addext 'subjectAltName=DNS:*.example.test' -addext basicConstraints=CA:FALSE";
    scene.sh(&format!("{OPENSSL} -days 90 {name} -keyout host.key -out host.crt"))?;
    problem.solve(scene)?;
    scene.sh(&format!("lxc ingress route remove public '*.example.test'; {DELETE}")).map(drop)
}
