//! Finds the file systems that an application uses, and obtains a token from each.

use std::{collections::BTreeSet, time::SystemTime};

use futures::future::try_join_all;
use thalweg_graph::{Options, options};
use thalweg_hadoop::{
    conf::Conf,
    credentials::Credentials,
    name_node::{Lifetime, NameNode},
    rpc::Settings,
    token::Token,
};

use super::error::{Error, invalid};

/// Returns a client for each file system.
pub fn name_nodes(conf: &Conf, options: &Options) -> Result<Vec<NameNode>, Error> {
    let retry_for = options.get(&options::HDFS_RETRY_TIMEOUT)?;
    let settings = Settings { retry_for, ..Settings::from_conf(conf)? };
    let name_node = |authority: &String| NameNode::new(authority, conf, settings.clone());
    Ok(authorities(conf, options)?.iter().map(name_node).collect())
}

/// Obtains tokens that `renewer` may renew. Each token's alias is its service.
pub async fn obtain(name_nodes: &[NameNode], renewer: &str) -> Result<Credentials, Error> {
    let tokens = try_join_all(name_nodes.iter().map(|name_node| obtain_from(name_node, renewer))).await?;
    let tokens = tokens.into_iter().flatten().map(|token| (token.service.clone(), token)).collect();
    Ok(Credentials { tokens, ..Credentials::default() })
}

async fn obtain_from(name_node: &NameNode, renewer: &str) -> Result<Vec<Token>, Error> {
    let service = name_node.token_service().to_owned();
    let has_ended = |lifetime: Lifetime| lifetime.length.is_zero() || lifetime.end() <= SystemTime::now();
    match name_node.delegation_tokens(renewer).await {
        Ok(tokens) if tokens.iter().filter_map(Lifetime::of).any(has_ended) => {
            Err(Error::ShortLived { service })
        }
        Ok(tokens) => Ok(tokens),
        Err(source) => Err(Error::Obtain { service, source }),
    }
}

fn authorities(conf: &Conf, options: &Options) -> Result<BTreeSet<String>, Error> {
    let listed = options.get(&options::KERBEROS_FILE_SYSTEMS)?;
    if let Some(url) = split(&listed).find(|url| !url.starts_with("hdfs://") || url.contains(',')) {
        return Err(invalid(
            options::KERBEROS_FILE_SYSTEMS.name,
            url,
            "`hdfs://` URLs separated by semicolons",
        ));
    }
    let mut lists = vec![listed];
    for key in [
        &options::YARN_STAGING_DIR,
        &options::YARN_PROVIDED_LIB_DIRS,
        &options::YARN_SHIP_FILES,
        &options::YARN_SHIP_ARCHIVES,
        &options::CHECKPOINT_DIR,
        &options::SAVEPOINT_DIR,
    ] {
        lists.push(options.get(key)?);
    }
    lists.extend(conf.get("fs.defaultFS").or_else(|| conf.get("fs.default.name")));
    // NodeManagers upload logs with the application's tokens.
    if conf.flag("yarn.log-aggregation-enable") {
        lists.extend(conf.get("yarn.nodemanager.remote-app-log-dir"));
    }
    Ok(lists.iter().flat_map(|list| split(list)).filter_map(authority).map(str::to_owned).collect())
}

fn split(list: &str) -> impl Iterator<Item = &str> {
    list.split(';').map(str::trim).filter(|url| !url.is_empty())
}

fn authority(url: &str) -> Option<&str> {
    url.strip_prefix("hdfs://")?.split('/').next().filter(|authority| !authority.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(listed: &str) -> Options {
        let pairs = [
            (options::KERBEROS_FILE_SYSTEMS.name, listed),
            (options::YARN_STAGING_DIR.name, "hdfs://staging:8020/tmp"),
            (options::YARN_SHIP_FILES.name, "local.csv;hdfs:///shared.csv"),
        ];
        Options(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
    }

    #[test]
    fn every_configured_file_system_is_asked_once() {
        let conf = Conf::from_iter([
            ("fs.defaultFS", "hdfs://main"),
            ("yarn.log-aggregation-enable", "true"),
            ("yarn.nodemanager.remote-app-log-dir", "hdfs://logs/apps"),
        ]);
        let found = authorities(&conf, &options("hdfs://main/a; hdfs://other")).unwrap();
        assert_eq!(Vec::from_iter(found), ["logs", "main", "other", "staging:8020"]);
    }

    #[test]
    fn a_listed_file_system_is_never_skipped_silently() {
        for listed in ["nn:8020", "hdfs://a/,hdfs://b/"] {
            let error = authorities(&Conf::default(), &options(listed)).unwrap_err();
            assert!(error.to_string().contains("hadoopFileSystems"), "{error}");
        }
    }
}
