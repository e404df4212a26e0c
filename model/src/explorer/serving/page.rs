//! Holds the files of the project's own page, and the changes to Stateright's page.

/// The path of each file, its type and its content.
pub(crate) const FILES: [(&str, &str, &str); 4] = [
    ("", "text/html", include_str!("../../../ui/index.htm")),
    ("app.css", "text/css", include_str!("../../../ui/app.css")),
    ("app.js", "text/javascript", SCRIPT),
    ("link.js", "text/javascript", LINK),
];

const SCRIPT: &str = concat!(
    include_str!("../../../ui/grid.js"),
    include_str!("../../../ui/picture.js"),
    include_str!("../../../ui/step.js"),
    include_str!("../../../ui/app.js"),
);

/// The module with which both pages read and write links.
pub(crate) const LINK: &str = include_str!("../../../ui/link.js");

/// The module that starts Stateright's page. It defines the functions that the changes below call.
pub(crate) const STOCK: &str = include_str!("../../../ui/stock.js");

/// Stateright's page, with whole links, and with a link to the same state on Quorate's page.
pub(crate) fn stock_html(page: &str) -> String {
    let links = r#"<span class="header-links-container">"#;
    let link = r#"<a id="quorate" href="/quorate/">This state on Quorate's page</a>"#;
    let head = r#"<link rel="icon" href="data:,"><script type="module" src="stock.js"></script>"#;
    page.replacen(links, &format!("{links}{link}"), 1)
        .replacen(r#"href="/""#, r#"href=".""#, 1)
        .replacen("</head>", &format!("{head}</head>"), 1)
        .replace("'#/steps/' + p.discoveryPath", "linkTo('/' + p.discoveryPath)")
        .replace("'#/steps' + $data.path", "linkTo($data.path)")
}

/// Stateright's script, with whole links and checked requests. It leaves the start to [`STOCK`].
pub(crate) fn stock_script(script: &str) -> String {
    script
        .replace("fetch(`/.", "ask(`.")
        .replace("fetch('/.", "ask('.")
        .replace("`#/steps${step.path}?offset=${offset}`", "linkTo(step.path, offset)")
        .replace("window.onhashchange();", "")
        .replace("window.app = new App();", "")
        .replace("ko.applyBindings(window.app);", "")
}
