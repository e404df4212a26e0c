//! The files with the authority, the certificate and the key of a node or an operator.

use std::path::PathBuf;

use clap::Args;
use quorate::tcp::tls::separate_pem;
use quorate::tcp::{Security, Tls, TlsError};
use tracing::info;
use tracing::subscriber::{NoSubscriber, with_default};

use crate::CommandError;
use crate::secrets::read_pem;

/// The certificate files, in the PEM format. Without them, connections are not encrypted.
#[derive(Args, Clone, Default, Debug)]
pub(crate) struct TlsFiles {
    /// The certificate of the authority that signed all certificates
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
        let Some([authority, chain, key]) = self.read()? else { return Ok(Security::Open) };
        Tls::from_pem(&authority, &chain, &key).map(Security::Tls).map_err(|it| self.explain(&it))
    }

    /// Gives a running node what the files contain now, and logs their names.
    pub(crate) fn reload(&self, used: &Tls) -> Result<(), CommandError> {
        let Some([authority, chain, key]) = self.read()? else { return Ok(()) };
        used.reload(&authority, &chain, &key).map_err(|it| self.explain(&it))?;

        info!("reloaded the certificates. {}", self.names());
        Ok(())
    }

    /// The file of the authority, if there is one.
    pub(crate) fn authority(&self) -> Option<Vec<u8>> {
        // The first reading, for `Tls`, has logged this file's warnings.
        with_default(NoSubscriber::new(), || {
            let pem = read_pem("--authority", self.authority.as_ref()?).ok()?;
            Some(separate_pem(&pem))
        })
    }

    fn read(&self) -> Result<Option<[Vec<u8>; 3]>, String> {
        let TlsFiles { authority: Some(authority), certificate: Some(certificate), key: Some(key) } =
            self
        else {
            return Ok(None);
        };

        let authority = read_pem("--authority", authority)?;
        let chain = read_pem("--certificate", certificate)?;
        Ok(Some([authority, chain, read_pem("--key", key)?]))
    }

    /// Adds the names of the files, which the library does not know.
    fn explain(&self, error: &TlsError) -> CommandError {
        format!("{error}. {}", self.names()).into()
    }

    /// A sentence that names the three files.
    fn names(&self) -> String {
        let files = [&self.authority, &self.certificate, &self.key].into_iter().flatten();
        let names: Vec<_> = files.map(|file| file.to_string_lossy()).collect();
        format!("The authority, certificate and key are {}", names.join(", "))
    }
}
