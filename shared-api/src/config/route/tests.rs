//! The validation of routes.

use super::*;

const BCRYPT: &str = "$2y$05$abcdefghijklmnopqrstuuWG29KuyeAicPCJODk1zjyGvyQUU2awu";

fn check(name: &str, pairs: &[(&str, &str)]) -> Result<Settings, String> {
    let config = pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
    validate(&name.parse().unwrap(), &config).map_err(|error| error.to_string())
}

#[test]
fn names_are_read_as_people_type_them() {
    for (typed, host, path) in [
        ("wiki.example.com", "wiki.example.com", ""),
        ("HTTPS://Wiki.Example.com./", "wiki.example.com", ""),
        (" *.example.com/API/v1/ ", "*.example.com", "/API/v1"),
    ] {
        let name = RouteName::from_input(typed).unwrap();
        assert_eq!([name.host(), name.path()], [host, path]);
        assert_eq!(name.to_string().parse(), Ok(name));
    }
}

#[test]
fn invalid_names_are_explained() {
    for (name, expected) in [
        ("", "Expected a host name"),
        ("a.org\nb.org", "Expected a host name"),
        ("A.org", "lower case"),
        ("a.*.org", "first label"),
        ("*", "first label"),
        ("a.org:8080", "without a scheme or port"),
        ("192.0.2.1", "instead of an IP address"),
        ("bücher.org", "xn--"),
        ("a.org/", "end with a slash"),
        ("a.org/a/../b", "/../"),
        ("a.org/a%2fb", "can only contain"),
        ("a.org/.well-known/acme-challenge", "order certificates"),
    ] {
        let error = name.parse::<RouteName>().unwrap_err().to_string();
        assert!(error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn a_domain_only_contains_whole_labels() {
    for (host, expected) in [
        ("a.org", true),
        ("*.a.org", true),
        ("x.y.a.org", true),
        ("ba.org", false),
        ("*.org", false),
    ] {
        assert_eq!(is_within(host, "a.org"), expected, "{host}");
    }
}

#[test]
fn rules_that_would_have_no_effect_are_rejected() {
    let user = format!("ann:{BCRYPT}");
    let passthrough = ("tls", "passthrough");
    for (name, pairs, expected) in [
        ("a.org", &[(ACCESS_SOURCES, " , ")][..], "Expected 1 to 256"),
        ("a.org", &[(ACCESS_USERS, "\n")], "Expected 1 to 100"),
        ("a.org", &[passthrough, (ACCESS_USERS, &user)], "excludes \"access.users\""),
        ("a.org", &[passthrough, (ACCESS_SERVICE, "http://a")], "excludes \"access.service\""),
        ("a.org/a", &[passthrough], "allows no path"),
        ("a.org", &[("path.strip", "true")], "requires a route with a path"),
        ("a.org", &[(ACCESS_SERVICE_HEADERS, "Remote-User")], "requires \"access.service\""),
        ("a.org", &[(ACCESS_SERVICE, "http://10.0.0.1/")], "http://INSTANCE:PORT/PATH"),
        ("a.org", &[("headers.request.A", "b\r\nC: d")], "one line"),
        ("a.org", &[("headers.request.A b", "c")], "A header's name"),
        ("a.org", &[("headers.response.Content-Length", "1")], "manages this header"),
    ] {
        let error = check(name, pairs).unwrap_err();
        assert!(error.contains(expected), "{pairs:?}: {error}");
    }
}

#[test]
fn only_cheap_hashes_are_accepted_and_errors_omit_them() {
    let sha = "a".repeat(86);
    let valid = format!("ann:{BCRYPT}\r\nbob:$6$salt${sha},cy:$6$rounds=9000$salt${sha}\n");
    assert_eq!(users(&valid).unwrap().len(), 3);
    let older = "a:$apr1$salt$abcdefghijklmnopqrstuv,b:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=";
    assert_eq!(users(older).unwrap().len(), 2);

    for (hash, expected) in [
        ("sekret", "Expected a hash"),
        ("{SHA}sekret", "Expected a hash"),
        (&BCRYPT.replace("$05$", "$14$"), "too slow"),
        (&format!("$6$rounds=999999$sekret${sha}"), "too slow"),
        (&format!("$6$rounds=999999${sha}"), "Expected a hash"),
    ] {
        let error = check("a.org", &[(ACCESS_USERS, &format!("ann:{hash}"))]).unwrap_err();
        assert!(error.contains(expected) && !error.contains("sekret"), "{error}");
    }
}

#[test]
fn the_url_of_a_service_keeps_its_parts() {
    let url = "http://authelia.infra:9091/api/verify?rd=https%3A%2F%2Fauth.a.org";
    let service: AccessService = url.parse().unwrap();
    assert_eq!((&*service.instance, service.project.as_deref()), ("authelia", Some("infra")));
    assert_eq!(service.to_string(), url);
}
