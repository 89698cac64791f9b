//! The patterns of `.dockerignore`. Unlike those of git, they all start at the root.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use regex_lite::Regex;

use crate::load::{self, Budget, clean};

/// The name of the file in a context.
pub(super) const FILE: &str = ".dockerignore";

/// The characters with a meaning in a pattern.
const SPECIAL: [char; 4] = ['*', '?', '[', '\\'];

/// The patterns of a file. The last one that matches a path, or one of its directories, decides.
#[derive(Default)]
pub(super) struct Rules(Vec<Rule>);

struct Rule {
    pattern: String,
    expression: Regex,
    /// Whether the line starts with `!`.
    includes: bool,
}

impl Rules {
    /// Reads a file, which may be missing.
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        if !path.exists() {
            return Ok(Self::default());
        }

        let bytes = load::read(path, &Budget::default())?;
        let parse = || Self::parse(&shared_api::text::decode(&bytes)?);
        parse().with_context(|| path.display().to_string())
    }

    /// Returns whether a path from the root is left out.
    pub(super) fn excludes(&self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        let last = self.0.iter().rfind(|rule| rule.expression.is_match(&path));
        last.is_some_and(|rule| !rule.includes)
    }

    /// Returns whether an exception may apply inside an excluded directory.
    pub(super) fn may_include_below(&self, directory: &Path) -> bool {
        let directory = format!("{}/", directory.to_string_lossy());
        self.0.iter().filter(|rule| rule.includes).any(|Rule { pattern, .. }| {
            let fixed = pattern.split(SPECIAL).next().unwrap_or_default();
            fixed.starts_with(&directory) || fixed != pattern && directory.starts_with(fixed)
        })
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let lines = text.lines().filter(|line| !line.starts_with('#')).map(str::trim);
        let rules = lines.filter(|line| !line.is_empty()).map(|line| {
            Rule::parse(line).with_context(|| format!("\"{line}\" is not a valid pattern"))
        });
        rules.collect::<anyhow::Result<_>>().map(Self)
    }
}

impl Rule {
    fn parse(line: &str) -> Option<Self> {
        let rest = line.strip_prefix('!').map(str::trim);
        let cleaned = clean(&Path::new("/").join(rest.unwrap_or(line)));
        let pattern = cleaned.to_string_lossy().trim_start_matches('/').to_owned();

        let expression = Regex::new(&format!("(?s)^{}(?:/|$)", translate(&pattern)?)).ok()?;
        Some(Self { pattern, expression, includes: rest.is_some() })
    }
}

/// Returns the file whose patterns only apply to one Dockerfile.
pub(super) fn beside(dockerfile: &Path) -> PathBuf {
    let mut path = dockerfile.as_os_str().to_owned();
    path.push(FILE);
    path.into()
}

/// Returns the regular expression for a pattern, unless that ends within an escape or a class.
fn translate(pattern: &str) -> Option<String> {
    let literal = |char: char| regex_lite::escape(&char.to_string());

    let mut expression = String::new();
    let mut chars = pattern.chars().peekable();
    while let Some(char) = chars.next() {
        match char {
            '*' if chars.next_if_eq(&'*').is_some() => {
                let is_directories = chars.next_if_eq(&'/').is_some();
                expression.push_str(if is_directories { "(?:.*/)?" } else { ".*" });
            }
            '*' => expression.push_str("[^/]*"),
            '?' => expression.push_str("[^/]"),
            '\\' => expression.push_str(&literal(chars.next()?)),
            '[' => {
                expression.push('[');
                expression.extend(chars.next_if_eq(&'^'));
                while chars.next_if_eq(&']').is_none() {
                    match chars.next()? {
                        '-' => expression.push('-'),
                        '\\' => expression.push_str(&literal(chars.next()?)),
                        other => expression.push_str(&literal(other)),
                    }
                }
                expression.push(']');
            }
            other => expression.push_str(&literal(other)),
        }
    }
    Some(expression)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_start_at_the_root_and_the_last_one_decides() {
        for (text, excluded, included) in [
            (".env", ".env .env/a", "a/.env .envy aenv"),
            ("/data/\n./a/../b", "data data/x b", "database a"),
            ("*/temp*", "a/temp a/temporary/x", "temp a/b/temp"),
            ("temp?", "tempa", "temp tempab"),
            ("**/*.key", "a.key a/b/c.key a.key/x", "a.keys"),
            ("a/**/z\nb/**", "a/z a/b/c/z b/c/d", "az b"),
            ("*.md\n! README*.md\nREADME-secret.md", "a.md README-secret.md", "README.md a/b.md"),
            ("*\n!src", "a a/b .git", "src src/a/b"),
            ("# a\n\n  b  \r\n.", "b", "a c"),
            ("*.py[cod]\n[^a-c]x\n\\*(", "a.pyc dx *(", "a.py ax a("),
        ] {
            let rules = Rules::parse(text).unwrap();
            for path in excluded.split(' ') {
                assert!(rules.excludes(Path::new(path)), "{text:?} keeps {path}");
            }
            for path in included.split(' ') {
                assert!(!rules.excludes(Path::new(path)), "{text:?} excludes {path}");
            }
        }

        for text in ["a[", "a\\", "[z-a]"] {
            let error = Rules::parse(text).map(drop).unwrap_err();
            assert_eq!(error.to_string(), format!("\"{text}\" is not a valid pattern"));
        }
    }

    #[test]
    fn only_directories_with_possible_exceptions_are_entered() {
        let rules = Rules::parse("*\n!a/b/c\n!d/*/e").unwrap();
        let entered = ["a", "a/b", "a/x", "d", "d/x", "x"]
            .map(|directory| rules.may_include_below(Path::new(directory)));
        assert_eq!(entered, [true, true, false, true, true, false]);
    }
}
