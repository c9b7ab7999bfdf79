//! COMPARATOR (RFC 5255 §4.7).

use imap_wire::response::{self, ResponseCode};
use imap_wire::types::CollationOrder;
use mailstore::search::Comparator;

use crate::completion::Completion;
use crate::connection::Connection;
use crate::session::collation::Collation;

/// The supported comparators, in order of preference. Other registered ones are unsuitable: `i;ascii-numeric` has no
/// substring operation (RFC 5255 §4.4), and `i;octet` is only for protocols that explicitly allow it (RFC 4790 §9.3).
const COMPARATORS: [Comparator; 2] = [Comparator::UnicodeCasemap, Comparator::AsciiCasemap];

/// Activates the first supported comparator requested, and reports the active one.
pub(super) fn comparator(connection: &mut Connection, orders: &[CollationOrder]) -> Completion {
    if !orders.is_empty() {
        let Some(collation) = orders.iter().find_map(chosen) else {
            return Completion::no(ResponseCode::BadComparator, "There is no such comparator");
        };
        connection.session.collation = collation;
    }
    let collation = connection.session.collation;
    let sign = if collation.is_descending { "-" } else { "" };
    let active = format!("{sign}{}", identifier(collation.comparator));
    let is_asked_for = |comparator: &Comparator| orders.iter().any(|order| order_matches(order, *comparator));
    let matching = COMPARATORS.into_iter().filter(is_asked_for).map(identifier);
    let matching: Vec<&str> = matching.collect();
    response::comparator(connection.out(), &active, &matching);
    Completion::ok("Comparator is active")
}

/// Returns the collation that a client requests, if it is supported.
fn chosen(order: &CollationOrder) -> Option<Collation> {
    let meant = COMPARATORS.into_iter().find(|comparator| order_matches(order, *comparator));
    meant.map(|comparator| Collation { comparator, is_descending: order.is_descending() })
}

fn order_matches(order: &CollationOrder, comparator: Comparator) -> bool {
    if order.is_default() {
        comparator == Comparator::default()
    } else {
        order.matches(identifier(comparator))
    }
}

/// Returns a comparator's registered name (RFC 4790 §7).
fn identifier(comparator: Comparator) -> &'static str {
    match comparator {
        Comparator::UnicodeCasemap => "i;unicode-casemap",
        Comparator::AsciiCasemap => "i;ascii-casemap",
    }
}
