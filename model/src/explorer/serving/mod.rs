//! Serves both pages, and the links to their states.

pub(super) mod explored;
pub(super) mod link;
pub(super) mod page;
pub(super) mod process;
pub(super) mod routes;
pub(super) mod stock;
pub(super) mod stock_page;
pub(super) mod tours;
