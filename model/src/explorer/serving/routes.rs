//! Decides what answers a request: one of the two pages, or the server behind it.
//!
//! Quorate's page is at `/quorate/`, and Stateright's at `/stateright/`. One of them is also at `/`. The
//! two number their steps differently, so each links to `from/…` of the other one, which translates the path.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use quorate_relay::{Route, Router};
use quorate_testbed::server::narrate::joined;

use super::stock_page::{StockPage, stock_page};
use super::{link, page};
use crate::explorer::walks::walk::Walk;

/// A page of the Explorer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Page {
    /// The project's own page.
    Quorate,
    /// The page that comes with Stateright.
    Stateright,
}

pub(crate) struct Routes<W> {
    walks: Vec<Arc<W>>,
    /// The server behind Quorate's page.
    own: SocketAddr,
    /// Stateright's page, from its first request on. It has the first walk's model.
    stock: OnceLock<Option<Box<dyn StockPage<W>>>>,
    home: Page,
    /// Differs after each start of the program. An open page then knows that its states are outdated.
    instance: String,
}

impl<W: Walk> Router for Routes<W> {
    fn route<'a>(&'a self, target: &'a str) -> Route<'a> {
        self.of(target)
    }
}

impl<W: Walk> Routes<W> {
    pub(crate) fn new(walks: Vec<Arc<W>>, own: SocketAddr, home: Page) -> Routes<W> {
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let instance = started.as_nanos().to_string();
        Routes { walks, own, stock: OnceLock::new(), home, instance }
    }

    pub(crate) fn of<'a>(&'a self, path: &'a str) -> Route<'a> {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let path = path.trim_start_matches('/');
        let (page, path) = match path.split_once('/') {
            Some(("quorate", rest)) => (Page::Quorate, rest),
            Some(("stateright", rest)) => (Page::Stateright, rest),
            _ => (self.home, path),
        };

        let steps = path.strip_prefix("from").map(|it| link::indices(&format!("#/steps{it}")));
        match (page, steps) {
            (_, Some(steps)) => self.cross_to(page, &steps.unwrap_or_default(), query),
            (Page::Quorate, None) if path == ".instance" => Route::Json(self.instance.clone()),
            (Page::Quorate, None) => match page::FILES.iter().find(|(name, ..)| *name == path) {
                Some((_, kind, content)) => Route::File(kind, content),
                None => Route::Relay(self.own, path),
            },
            (Page::Stateright, None) => self.of_stock(path).unwrap_or(Route::NotFound),
        }
    }

    /// Leads to this page, from a link of the other page. If the link's query names another model or state,
    /// this leads back to the other page, which says what is wrong.
    fn cross_to(&self, page: Page, steps: &[usize], query: &str) -> Route<'_> {
        let (to, from, hash) = match page {
            Page::Quorate => {
                ("quorate", "stateright", self.stock().and_then(|stock| stock.link_back(steps)))
            }
            Page::Stateright => {
                let hash = self.stock_path(steps).and_then(|path| self.stock()?.link(&path));
                ("stateright", "quorate", hash)
            }
        };

        let query = query.replace(|letter: char| !letter.is_ascii_graphic(), "");
        let asked = format!("#/steps/{}?{query}", joined(steps, "/"));
        Route::Redirect(match hash {
            Some(hash) if query.is_empty() || link::is_same_state(&hash, &asked) => {
                format!("/{to}/{hash}")
            }
            _ => format!("/{from}/{asked}"),
        })
    }

    /// The path on Stateright's page for a path on Quorate's page. `None` for a tour with another model.
    fn stock_path(&self, steps: &[usize]) -> Option<Vec<usize>> {
        let walk = self.walks.get(*steps.first()?)?;
        if walk.searched() != self.walks[0].searched() {
            return None;
        }
        self.stock()?.path_of(walk, steps)
    }

    fn stock(&self) -> Option<&dyn StockPage<W>> {
        self.stock.get_or_init(|| stock_page(Arc::clone(&self.walks[0]))).as_deref()
    }

    fn of_stock<'a>(&'a self, path: &'a str) -> Option<Route<'a>> {
        let page = self.stock()?;
        if let Some(steps) = path.strip_prefix(".states") {
            let numbers = steps.split('/').filter(|it| !it.is_empty()).map(|it| it.parse().ok());
            let numbers: Vec<usize> = numbers.collect::<Option<_>>()?;
            return Some(Route::Json(page.states(&numbers)?.to_string()));
        }

        let completed = move |status: &str| {
            let mut status = status.parse().unwrap_or_default();
            page.complete(&mut status);
            status.to_string()
        };
        let styled = |sheet: &str| format!("{sheet}{}", include_str!("../../../ui/stock.css"));

        let server = page.server()?;
        Some(match path {
            "" => Route::Edit(server, path, "text/html", Box::new(page::stock_html)),
            "app.js" => Route::Edit(server, path, "text/javascript", Box::new(page::stock_script)),
            "stock.js" => Route::File("text/javascript", page::STOCK),
            "link.js" => Route::File("text/javascript", page::LINK),
            "app.css" => Route::Edit(server, path, "text/css", Box::new(styled)),
            ".status" => Route::Edit(server, path, "application/json", Box::new(completed)),
            _ => Route::Relay(server, path),
        })
    }
}
