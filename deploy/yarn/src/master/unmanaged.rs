//! What a standing quorum needs to submit an unmanaged application and to obtain its token.

use std::path::PathBuf;

use thalweg_hadoop::{
    rpc::{self, Auth},
    token::Token,
};

use super::error::Error;
use crate::{
    application::Client,
    id::ApplicationId,
    proto::{GetApplicationReportRequestProto, GetApplicationReportResponseProto},
};

const PROTOCOL: &str = "org.apache.hadoop.yarn.api.ApplicationClientProtocolPB";

pub(super) struct Submitter {
    pub client: Client,
    pub binary: PathBuf,
}

/// Reads application reports over RPC, the only interface that reveals an attempt's token.
pub(super) struct Reports(rpc::Client);

impl Submitter {
    /// YARN shows the token only to the owner's short name. A Kerberos login has the realm in its name, so
    /// this uses an impersonated delegation token there.
    pub async fn reports(&self, settings: &rpc::Settings) -> Result<Reports, Error> {
        let site = self.client.site();
        let auth = if site.conf().is_secure() {
            Auth::Token(self.client.resource_manager().delegation_token().await?)
        } else {
            Auth::Simple { user: self.client.user().to_owned() }
        };
        Ok(Reports(rpc::Client::new(PROTOCOL, site.client_addresses(), auth, settings.clone())))
    }
}

impl Reports {
    /// Returns the token, which is there only between the attempt's launch and its registration.
    pub async fn token(&self, application: ApplicationId) -> Result<Option<Token>, rpc::Error> {
        let request = GetApplicationReportRequestProto { application_id: Some(application.to_proto()) };
        let response: GetApplicationReportResponseProto =
            self.0.call("getApplicationReport", &request).await?;
        Ok(response.application_report.and_then(|report| report.am_rm_token))
    }
}
