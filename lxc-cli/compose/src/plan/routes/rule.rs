//! The rules of Traefik's routers, in the syntax of its versions 2 and 3.

use anyhow::{Context as _, bail, ensure};

use super::Pattern;

/// The alternatives of a rule, which `&&` multiplies.
const TERMS_MAX: usize = 200;
/// The nesting of parentheses and negations.
const DEPTH_MAX: usize = 20;

/// One of the alternatives of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Term {
    pub(super) pattern: Pattern,
    /// A further condition, which routes cannot express.
    pub(super) unsupported: Option<String>,
}

/// The part of a rule that is still to be read.
struct Parser<'a>(&'a str);

/// Returns the alternatives of a rule.
pub(super) fn parse(rule: &str) -> anyhow::Result<Vec<Term>> {
    ensure!(!rule.is_empty(), "it is missing, and Traefik's default is unknown");
    let mut parser = Parser(rule);
    let terms = parser.either(0)?;
    ensure!(parser.0.trim().is_empty(), "expected && or || before {}", parser.0.trim());
    Ok(terms)
}

impl<'a> Parser<'a> {
    fn either(&mut self, depth: usize) -> anyhow::Result<Vec<Term>> {
        let mut terms = self.both(depth)?;
        while self.take("||") {
            terms.extend(self.both(depth)?);
            check_count(terms.len())?;
        }
        Ok(terms)
    }

    fn both(&mut self, depth: usize) -> anyhow::Result<Vec<Term>> {
        let mut terms = self.operand(depth)?;
        while self.take("&&") {
            let others = self.operand(depth)?;
            check_count(terms.len() * others.len())?;
            let pairs = terms.iter().flat_map(|term| others.iter().map(move |other| (term, other)));
            terms = pairs.filter_map(|(one, other)| one.and(other)).collect();
        }
        Ok(terms)
    }

    fn operand(&mut self, depth: usize) -> anyhow::Result<Vec<Term>> {
        ensure!(depth < DEPTH_MAX, "it is nested too deeply");
        if self.take("!") {
            self.operand(depth + 1)?;
            return Ok(vec![Term {
                unsupported: Some("a negation".to_owned()),
                ..Term::default()
            }]);
        }
        if self.take("(") {
            let terms = self.either(depth + 1)?;
            ensure!(self.take(")"), "a parenthesis is not closed");
            return Ok(terms);
        }

        let (name, rest) = self.0.split_once('(').context("expected a matcher such as Host")?;
        self.0 = rest;
        let mut terms = vec![Term::new(name.trim(), self.argument()?)];
        while self.take(",") {
            terms.push(Term::new(name.trim(), self.argument()?));
            check_count(terms.len())?;
        }
        ensure!(self.take(")"), "a parenthesis is not closed");
        Ok(terms)
    }

    fn argument(&mut self) -> anyhow::Result<&'a str> {
        let Some(quote) = ["`", "\""].into_iter().find(|quote| self.take(quote)) else {
            bail!("expected a value in backticks");
        };
        let (value, rest) = self.0.split_once(quote).context("a quote is not closed")?;
        self.0 = rest;
        Ok(value)
    }

    /// Skips a token if it comes next.
    fn take(&mut self, token: &str) -> bool {
        self.0.trim_start().strip_prefix(token).inspect(|rest| self.0 = rest).is_some()
    }
}

impl Term {
    fn new(matcher: &str, value: &str) -> Self {
        // Version 2 has regular expressions in braces.
        let is_path = value.starts_with('/') && !value.contains('{');
        let path = value.trim_end_matches('/').to_owned();

        let (pattern, is_supported) = match matcher.to_lowercase().as_str() {
            "host" | "hostheader" | "hostsni" if value != "*" => {
                let host = value.trim_end_matches('.').to_lowercase();
                (Pattern { host, ..Pattern::default() }, true)
            }
            "pathprefix" if is_path => {
                (Pattern { path, is_partial: !value.ends_with('/'), ..Pattern::default() }, true)
            }
            "path" if is_path => (Pattern { path, ..Pattern::default() }, false),
            _ => (Pattern::default(), false),
        };
        Self { pattern, unsupported: (!is_supported).then(|| format!("{matcher}(`{value}`)")) }
    }

    /// Returns the term for the requests that match both, if there are any.
    fn and(&self, other: &Self) -> Option<Self> {
        let mut pair = [&self.pattern, &other.pattern];
        pair.sort_by_key(|pattern| (pattern.path.len(), !pattern.is_partial));
        let [short, long] = pair;
        let host = match (short.host.as_str(), long.host.as_str()) {
            ("", host) | (host, "") => host,
            (own, other) => Some(own).filter(|own| *own == other)?,
        };

        long.path.starts_with(&short.path).then(|| Self {
            pattern: Pattern { host: host.to_owned(), ..long.clone() },
            unsupported: self.unsupported.clone().or_else(|| other.unsupported.clone()),
        })
    }
}

fn check_count(count: usize) -> anyhow::Result<()> {
    ensure!(count <= TERMS_MAX, "it has more than {TERMS_MAX} alternatives");
    Ok(())
}
