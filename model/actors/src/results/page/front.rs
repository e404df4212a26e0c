//! Decides what answers a request. It adds a script and a style sheet to Stateright's page, and answers
//! that script's own requests. Stateright's server answers the rest.

use std::net::SocketAddr;
use std::time::SystemTime;

use quorate_relay::{Route, Router};
use quorate_testbed::server::narrate::joined;
use serde_json::{Value, json};

use super::browsing::RaftActors;
use super::opening::{Opened, Refusal, open};
use super::picture::{outcome, picture};
use super::trail::Trail;
use super::{Finding, Goal, Step};

/// Stateright's links name only the numbers of actions. Without an icon, a browser logs an error.
const PAGE_EDITS: [(&str, &str); 3] = [
    ("'#/steps' + $data.path", "$data.address"),
    ("'#/steps/' + p.discoveryPath", "'/'"),
    (
        "</head>",
        "<link rel='icon' href='data:,'><script type='module' src='script/main.js'></script></head>",
    ),
];

/// With this call, Stateright's script would open the first address itself.
const FIRST_VIEW: &str = "window.onhashchange();";

/// The modules of the page's own script, with their paths.
const SCRIPTS: [(&str, &str); 5] = [
    ("script/elements.js", include_str!("script/elements.js")),
    ("script/main.js", include_str!("script/main.js")),
    ("script/program.js", include_str!("script/program.js")),
    ("script/runs.js", include_str!("script/runs.js")),
    ("script/state.js", include_str!("script/state.js")),
];

pub(super) struct Front {
    model: RaftActors,
    stateright: SocketAddr,
    /// The options with which another `explore` listens where this one does.
    flags: String,
    /// Differs after each start of the program. An open page then loads itself again.
    instance: String,
}

impl Router for Front {
    fn route<'a>(&'a self, target: &'a str) -> Route<'a> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = path.trim_start_matches('/');
        if let Some(mut answer) = self.own_answer(path, query) {
            answer["instance"] = self.instance.as_str().into();
            return Route::Json(answer.to_string());
        }

        if let Some((_, script)) = SCRIPTS.iter().find(|(name, _)| *name == path) {
            return Route::File("text/javascript", script);
        }

        let edit = |kind, edit: fn(&str) -> String| {
            Route::Edit(self.stateright, path, kind, Box::new(edit))
        };
        match path {
            "" => edit("text/html", |page| {
                PAGE_EDITS.iter().fold(page.into(), |page, (old, new)| page.replace(old, new))
            }),
            "app.css" => edit("text/css", |sheet| sheet.to_owned() + include_str!("page.css")),
            "app.js" => edit("text/javascript", |script| script.replace(FIRST_VIEW, "")),
            _ if path.starts_with('.') || path.ends_with(".js") => {
                Route::Relay(self.stateright, path)
            }
            _ => Route::NotFound,
        }
    }
}

impl Front {
    pub(super) fn new(model: RaftActors, stateright: SocketAddr, flags: String) -> Front {
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Front { model, stateright, flags, instance: started.as_nanos().to_string() }
    }

    /// Answers `.page`, `.run/GOAL` and `.view/WIDTH?ADDRESS`. The width is the diagram's, in pixels.
    fn own_answer(&self, path: &str, query: &str) -> Option<Value> {
        let (name, number) = path.split_once('/').unwrap_or((path, ""));
        match (name, number.parse()) {
            (".page", _) => Some(self.about()),
            (".run", Ok(goal)) if goal < self.model.page.goals.len() => {
                let finding = match self.model.finding(goal) {
                    Finding::Run(_) => "run",
                    Finding::NoRun => "none",
                    Finding::GaveUp => "gave_up",
                };
                Some(json!({ "finding": finding }))
            }
            (".view", Ok(width)) => Some(match open(&self.model, query) {
                Ok(opened) => self.view(&opened, width),
                Err(Refusal { text, command }) => {
                    json!({ "refusal": text, "command": command.map(|it| it + &self.flags) })
                }
            }),
            _ => None,
        }
    }

    fn about(&self) -> Value {
        let RaftActors { page, subject, .. } = &self.model;
        let row = |Goal { name, is_witness, is_listed, .. }: &Goal| {
            json!({
                "name": name,
                "is_witness": is_witness,
                "is_listed": is_listed,
                "address": subject.search(name),
            })
        };
        json!({
            "subject": subject.arguments().unwrap_or(page.scenario.name.into()),
            "shows": page.run.as_ref().map(|(name, _)| name),
            "goals": Vec::from_iter(page.goals.iter().map(row)),
        })
    }

    fn view(&self, opened: &Opened, width: usize) -> Value {
        let Opened { trail, selected, warning } = opened;
        let shown = trail.up_to(*selected);

        let sentences =
            ["Start".to_owned()].into_iter().chain(trail.steps.iter().map(Step::sentence));
        let rows = sentences.zip(trail.addresses(&self.model)).zip(&trail.places);
        let rows = rows.map(|((sentence, address), place)| {
            json!({ "sentence": sentence, "address": address, "is_same": place.is_like(shown.last()) })
        });

        json!({
            "rows": Value::from_iter(rows),
            "selected": selected,
            "warning": warning,
            "path": joined([shown.last().start].iter().chain(&shown.numbers), "/"),
            "next": self.next_addresses(trail, &shown),
            "outcome": outcome(&self.model.page, &shown),
            "picture": picture(&self.model.page, &shown, width),
            "text": format!("{:?}", shown.last()),
        })
    }

    /// The address after each action of the shown state. The trail's own next step keeps the trail's rest.
    fn next_addresses(&self, trail: &Trail, shown: &Trail) -> Vec<String> {
        let selected = shown.steps.len();
        let mut addresses = shown.next_addresses(&self.model);
        if let Some(number) = trail.numbers.get(selected) {
            addresses[*number] = trail.addresses(&self.model).swap_remove(selected + 1);
        }
        addresses
    }
}
