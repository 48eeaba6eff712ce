//! The one way to a function's code, which checks the right to run it.

use std::sync::Arc;

use futures::future::BoxFuture;
use thalweg_connector_core::user_code::UserCode;
use thalweg_graph::{
    FailureKind, Options, SqlError,
    function::{Code, Description, Language},
    sql_error::SqlErrorCode,
};

use crate::{
    java::Java,
    python::Python,
    runtime::{Error, Loaded, Runtime as _, Source},
    rust::Rust,
};

pub async fn load(source: Source) -> Result<Box<dyn Loaded>, Error> {
    source.user_code.check("it")?;
    match source.code.language {
        Language::Java => Java.load(source).await,
        Language::Python => Python.load(source).await,
        Language::Rust => Rust.load(source).await,
    }
}

/// Starts the code of the function `name`, and asks it for its kind and its types.
pub fn describe(
    name: String,
    code: Code,
    options: Options,
    user_code: Arc<UserCode>,
) -> BoxFuture<'static, Result<Description, SqlError>> {
    Box::pin(async move {
        let described = async {
            let loaded = load(Source { name: name.clone(), code, options, user_code }).await?;
            tokio::task::spawn_blocking(move || loaded.describe()).await.map_err(Error::invalid)?
        };
        described.await.map_err(|error: Error| {
            let code = if error.kind == FailureKind::Io { SqlErrorCode::Io } else { SqlErrorCode::Invalid };
            SqlError::new(code, format!("cannot load function `{name}`: {error}"))
        })
    })
}
