//! Holds the files of the project's own page.

/// The path of each file, its type and its content.
pub(super) const FILES: [(&str, &str, &str); 3] = [
    ("", "text/html", include_str!("../../ui/index.htm")),
    ("app.css", "text/css", include_str!("../../ui/app.css")),
    ("app.js", "text/javascript", SCRIPT),
];

const SCRIPT: &str = concat!(
    include_str!("../../ui/grid.js"),
    include_str!("../../ui/picture.js"),
    include_str!("../../ui/step.js"),
    include_str!("../../ui/app.js"),
);
