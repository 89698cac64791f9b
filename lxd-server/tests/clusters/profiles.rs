//! Renames and deletions of profiles.

use super::*;

#[test]
fn the_default_profile_cannot_be_renamed_or_deleted() -> Outcome {
    let [one] = cluster()?;
    let renamed = one.post("/1.0/profiles/default", json!({"name": "x"})).unwrap_err();
    assert_eq!(renamed.text, "The \"default\" profile cannot be renamed");
    let deleted = one.delete("/1.0/profiles/default").unwrap_err();
    assert_eq!(deleted.text, "The \"default\" profile cannot be deleted");

    one.post("/1.0/profiles", json!({"name": "a"}))?;
    one.post("/1.0/profiles/a", json!({"name": "b"}))?;
    assert_eq!(one.get("/1.0/profiles")?, json!(["/1.0/profiles/b", "/1.0/profiles/default"]));

    one.delete("/1.0/profiles/b")?;
    assert_eq!(one.get("/1.0/profiles/b").unwrap_err().text, "Fetch profile: Profile not found");
    Ok(())
}
