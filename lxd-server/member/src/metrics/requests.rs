//! Counts and durations of API requests, by method, route and class of status.
//!
//! Routes are templates such as `/1.0/profiles/{name}`, so the number of series is limited.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use replicated_sqlite::{Distribution, Histogram};

/// Methods that are counted separately. All others count as "other".
const METHODS: [&str; 6] = ["GET", "POST", "PUT", "PATCH", "DELETE", "other"];
const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// Statistics of all requests since the daemon started.
#[derive(Debug, Default)]
pub struct Requests(RwLock<HashMap<String, [Series; METHODS.len()]>>);

#[derive(Debug, Default)]
struct Series {
    times: Histogram,
    classes: [AtomicU64; CLASSES.len()],
}

/// Statistics of one method of one route.
#[derive(Clone, Debug)]
pub struct RouteStatistics {
    pub method: &'static str,
    /// The template of its path; empty for unknown paths.
    pub route: String,
    pub times: Distribution,
    /// Number of responses by class of status, such as `2xx`, without classes that never occurred.
    pub classes: Vec<(&'static str, u64)>,
}

impl Requests {
    /// Records a response that took this long.
    pub fn record(&self, method: &str, route: &str, status: u16, took: Duration) {
        {
            let routes = self.0.read();
            if let Some(methods) = routes.get(route) {
                return series(methods, method).record(status, took);
            }
        }
        let mut routes = self.0.write();
        series(routes.entry(route.to_owned()).or_default(), method).record(status, took);
    }

    /// Returns the statistics of all routes, sorted by route and method.
    pub fn statistics(&self) -> Vec<RouteStatistics> {
        let routes = self.0.read();
        let mut all = Vec::new();
        for (route, methods) in &*routes {
            for (series, method) in methods.iter().zip(METHODS) {
                let classes = series.classes.iter().zip(CLASSES);
                let classes = classes.map(|(count, class)| (class, count.load(Ordering::Relaxed)));
                let classes: Vec<_> = classes.filter(|(_, count)| *count > 0).collect();
                if !classes.is_empty() {
                    let route = route.clone();
                    let times = series.times.distribution();
                    all.push(RouteStatistics { method, route, times, classes });
                }
            }
        }
        all.sort_by(|a, b| (&a.route, a.method).cmp(&(&b.route, b.method)));
        all
    }
}

impl Series {
    fn record(&self, status: u16, took: Duration) {
        let class = usize::from(status / 100).clamp(1, CLASSES.len()) - 1;
        self.classes[class].fetch_add(1, Ordering::Relaxed);
        self.times.record(took);
    }
}

fn series<'a>(methods: &'a [Series; METHODS.len()], method: &str) -> &'a Series {
    let index = METHODS.iter().position(|known| *known == method);
    &methods[index.unwrap_or(METHODS.len() - 1)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_route_method_and_class() {
        let requests = Requests::default();
        for (method, route, status) in [
            ("GET", "/1.0/profiles/{name}", 200),
            ("GET", "/1.0/profiles/{name}", 404),
            ("GET", "/1.0/profiles/{name}", 200),
            ("PURGE", "", 404),
            ("HEAD", "", 999),
        ] {
            requests.record(method, route, status, Duration::from_millis(3));
        }
        let statistics = requests.statistics();
        let seen: Vec<_> = statistics
            .iter()
            .map(|route| (route.method, &*route.route, route.classes.clone()))
            .collect();
        let expected = vec![
            ("other", "", vec![("4xx", 1), ("5xx", 1)]),
            ("GET", "/1.0/profiles/{name}", vec![("2xx", 2), ("4xx", 1)]),
        ];
        assert_eq!(seen, expected);
        assert_eq!(statistics[1].times.total, Duration::from_millis(9));
    }
}
