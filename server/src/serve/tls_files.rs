//! The files with the authority, the certificate and the key of a node or an operator.

use std::path::{Path, PathBuf};

use clap::Args;
use quorate::tcp::{Security, Tls};
use tracing::{info, warn};

use crate::CommandError;
use crate::secrets::read_secret;

/// The certificate files, in the PEM format. Without them, connections are not encrypted.
#[derive(Args, Clone, Default, Debug)]
pub(crate) struct TlsFiles {
    /// The certificate of the authority that signed all certificates, and its revocation list if it has one
    #[arg(long, requires_all = ["certificate", "key"], value_name = "FILE")]
    pub(crate) authority: Option<PathBuf>,
    /// The certificate of this node or operator
    #[arg(long, requires = "authority", value_name = "FILE")]
    pub(crate) certificate: Option<PathBuf>,
    /// The private key of the certificate
    #[arg(long, requires = "authority", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
}

impl TlsFiles {
    pub(crate) fn security(&self) -> Result<Security, CommandError> {
        let Some([authority, chain, key]) = self.paths() else { return Ok(Security::Open) };

        let tls = Tls::from_pem(
            &read_secret("--authority", authority)?,
            &read_secret("--certificate", chain)?,
            &read_secret("--key", key)?,
        );
        tls.map(Security::Tls).map_err(|error| {
            let [authority, chain, key] = [authority, chain, key].map(Path::display);
            format!("{error}. The authority, certificate and key are {authority}, {chain}, {key}")
                .into()
        })
    }

    /// Gives a running node what the files contain now, and logs the outcome. The authority counts even if the
    /// node's own files are unusable, so that nothing delays a revocation.
    pub(crate) fn reload(&self, used: &Tls) {
        let Some([authority, chain, key]) = self.paths() else { return };

        match reload_authority(used, authority) {
            Ok(()) => info!("reloaded the authority from {}", authority.display()),
            Err(error) => {
                warn!(%error, "cannot reload the authority, so the node still trusts the old one")
            }
        }
        match reload_certificate(used, chain, key) {
            Ok(()) => {
                info!(
                    "reloaded the node's certificate from {} and {}",
                    chain.display(),
                    key.display()
                );
            }
            Err(error) => {
                warn!(%error, "cannot reload the node's certificate, so the old one stays")
            }
        }
    }

    fn paths(&self) -> Option<[&Path; 3]> {
        Some([self.authority.as_deref()?, self.certificate.as_deref()?, self.key.as_deref()?])
    }
}

fn reload_authority(used: &Tls, file: &Path) -> Result<(), String> {
    let reloaded = used.reload_authority(&read_secret("--authority", file)?);
    reloaded.map_err(|error| format!("{}: {error}", file.display()))
}

fn reload_certificate(used: &Tls, chain: &Path, key: &Path) -> Result<(), String> {
    let chain_pem = read_secret("--certificate", chain)?;
    let key_pem = read_secret("--key", key)?;
    let reloaded = used.reload_certificate(&chain_pem, &key_pem);
    reloaded.map_err(|error| format!("{} and {}: {error}", chain.display(), key.display()))
}
