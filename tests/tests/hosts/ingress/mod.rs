//! The ingress, checked by a client outside the cluster. The tests in `slow` belong to the suite `ingress`.

mod certificates;
mod serving;
mod slow;
mod updates;
