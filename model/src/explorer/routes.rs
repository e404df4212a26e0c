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
use super::walk::Walk;
use super::{link, page};

/// A page of the Explorer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Page {
    /// The project's own page.
    Quorate,
    /// The page that comes with Stateright.
    Stateright,
}

pub(super) struct Routes<W> {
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
    pub(super) fn new(walks: Vec<Arc<W>>, own: SocketAddr, home: Page) -> Routes<W> {
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let instance = started.as_nanos().to_string();
        Routes { walks, own, stock: OnceLock::new(), home, instance }
    }

    pub(super) fn of<'a>(&'a self, path: &'a str) -> Route<'a> {
        let path = path.split('?').next().unwrap_or_default().trim_start_matches('/');
        let (page, path) = match path.split_once('/') {
            Some(("quorate", rest)) => (Page::Quorate, rest),
            Some(("stateright", rest)) => (Page::Stateright, rest),
            _ => (self.home, path),
        };

        let steps = path.strip_prefix("from").map(|it| link::indices(&format!("#/steps{it}")));
        match (page, steps) {
            (Page::Quorate, Some(steps)) => {
                let hash = steps.and_then(|steps| self.stock()?.link_back(&steps));
                Route::Redirect(format!("/quorate/{}", hash.as_deref().unwrap_or("#/steps/0")))
            }
            (Page::Stateright, Some(steps)) => {
                let path = steps.and_then(|steps| self.stock_path(&steps)).unwrap_or(vec![0]);
                Route::Redirect(format!("/stateright/#/steps/{}", joined(path, "/")))
            }
            (Page::Quorate, None) if path == ".instance" => Route::Json(self.instance.clone()),
            (Page::Quorate, None) => match page::FILES.iter().find(|(name, ..)| *name == path) {
                Some((_, kind, content)) => Route::File(kind, content),
                None => Route::Relay(self.own, path),
            },
            (Page::Stateright, None) => self.of_stock(path).unwrap_or(Route::NotFound),
        }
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
        let styled = |sheet: &str| format!("{sheet}{}", include_str!("../../ui/stock.css"));

        let server = page.server()?;
        Some(match path {
            "" => Route::Edit(server, path, "text/html", Box::new(with_link)),
            "app.js" => Route::Edit(server, path, "text/javascript", Box::new(adapted)),
            "app.css" => Route::Edit(server, path, "text/css", Box::new(styled)),
            ".status" => Route::Edit(server, path, "application/json", Box::new(completed)),
            _ => Route::Relay(server, path),
        })
    }
}

/// Stateright's page with a link to the same state on Quorate's page.
fn with_link(page: &str) -> String {
    let links = r#"<span class="header-links-container">"#;
    let link = r#"<a id="quorate" href="/quorate/"
        data-bind="attr: {href: '/quorate/from' + selectedStep().path}">This state on Quorate's page</a>"#;
    page.replacen(links, &format!("{links}{link}"), 1).replacen(r#"href="/""#, r#"href=".""#, 1)
}

/// Stateright's script, so that it also works below `/stateright/`, and shows its errors.
fn adapted(script: &str) -> String {
    let relative = script.replace("fetch(`/.", "fetch(`.").replace("fetch('/.", "fetch('.");
    relative + include_str!("../../ui/stock.js")
}
