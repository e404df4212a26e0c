//! Demands the node's password at the operator's routes, where no certificate identifies the operator.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate::tcp::Security;

use super::{Admin, Refused};
use crate::serve::password_file::MOST_PASSWORDS;
use crate::serve::passwords::Login;

const MISSING: &str =
    "this node needs its password: send the header `Authorization: Bearer PASSWORD`";
const WRONG: &str = "the password is wrong: give the one that this node has loaded";

/// The value of the header `Authorization`. Unlike `Bearer`, this form carries any bytes.
pub(crate) fn authorization(password: &[u8]) -> String {
    format!("Basic {}", STANDARD.encode([b"default:", password].concat()))
}

fn password_in(value: &HeaderValue) -> Option<Vec<u8>> {
    let value = value.as_bytes();
    let (scheme, rest) = value.split_at(value.iter().position(|byte| *byte == b' ')?);
    if scheme.eq_ignore_ascii_case(b"Bearer") {
        return Some(rest.trim_ascii().to_vec());
    }

    let pair = STANDARD.decode(rest.trim_ascii()).ok()?;
    let password = pair.strip_prefix(b"default:").or(pair.strip_prefix(b":"))?;
    scheme.eq_ignore_ascii_case(b"Basic").then(|| password.to_vec())
}

/// During a change, a request may have both passwords. The listener gives each request its connection's [`Login`].
pub(super) async fn demand(
    State(admin): State<Arc<Admin>>,
    request: Request,
    next: Next,
) -> Response {
    let (Security::Open, Some(passwords)) = (&admin.security, admin.access.passwords()) else {
        return next.run(request).await;
    };

    let headers = request.headers().get_all(header::AUTHORIZATION);
    let given: Vec<_> = headers.iter().take(MOST_PASSWORDS).filter_map(password_in).collect();
    let login = request.extensions().get::<Arc<Login>>();
    if login.is_some_and(|login| passwords.admit(login, &given)) {
        return next.run(request).await;
    }

    let why = if request.headers().contains_key(header::AUTHORIZATION) {
        admin.proposals.count_wrong_password();
        WRONG
    } else {
        MISSING
    };
    // A stranger must not keep one of the few connections. With `Basic`, a browser would ask for the password.
    let headers = [(header::WWW_AUTHENTICATE, "Bearer"), (header::CONNECTION, "close")];
    (headers, Refused(StatusCode::UNAUTHORIZED, why.to_owned())).into_response()
}
