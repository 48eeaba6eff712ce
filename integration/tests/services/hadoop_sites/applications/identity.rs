//! The user is who Hadoop's own client would be: by `auth_to_local`, by impersonation, or by tokens.

use std::process::Command;

use serde_json::Value;
use thalweg_hadoop::{conf::Conf, credentials::Credentials, name_node::TOKEN_KIND, token::Token};
use thalweg_integration::{
    expect::assert_contains,
    hadoop::Hdfs,
    wait::until,
    yarn::{Gateway, Yarn},
};

use super::{assert_runs_as, closed_port, without_spnego};
use crate::yarn::gateway;

#[tokio::test]
async fn a_rule_maps_the_principal_to_another_user() {
    let mut gateway = gateway(without_spnego());
    let tickets = gateway.yarn.kerberos_file("mallory.tickets").display().to_string();
    gateway.environment.insert("KRB5CCNAME".into(), tickets);
    assert_runs_as(&gateway, "bob", &[]).await;
}

#[tokio::test]
async fn a_kerberos_principal_impersonates_a_user() {
    let mut gateway = gateway(without_spnego());
    gateway.environment.insert("HADOOP_PROXY_USER".into(), "bob".into());
    assert_runs_as(&gateway, "bob", &[]).await;

    let keytab =
        format!("-Dsecurity.kerberos.login.keytab={}", gateway.yarn.kerberos_file("alice.keytab").display());
    let options = [&keytab, "-Dsecurity.kerberos.login.principal=alice", "-Dyarn.jobmanager.replicas=1"];
    let session = gateway.session(&options).await.unwrap();
    assert!(!session.wait_for("anchor", 1).await.unwrap()[0].directory().join("krb5.keytab").exists());

    gateway.environment.insert("HADOOP_PROXY_USER".into(), "carol".into());
    let error = gateway.fail(&["yarn-session", "-d"]).await.unwrap();
    assert_contains(&error, &["not allowed to impersonate carol", "`hadoop.proxyuser.*`"]);
}

#[tokio::test]
async fn a_user_impersonates_another_without_kerberos() {
    let yarn = Yarn::start(&["hadoop.proxyuser.alice.hosts *", "hadoop.proxyuser.alice.users bob"]).unwrap();
    let mut gateway = gateway(&yarn);
    gateway.environment.insert("HADOOP_PROXY_USER".into(), "bob".into());
    assert_runs_as(&gateway, "bob", &[]).await;
}

#[tokio::test]
async fn oozies_token_file_takes_the_place_of_a_ticket() {
    // Hadoop's defaults. A token of `Yarn::secure` can expire during the upload of the binary.
    let lifetimes = [
        "dfs.namenode.delegation.token.max-lifetime 604800000",
        "dfs.namenode.delegation.token.renew-interval 86400000",
    ];
    let yarn = &Yarn { hdfs: Hdfs::start_with(&["2", "yarn", "secure"], &lifetimes).unwrap() };
    let mut gateway = gateway(yarn);
    let (_socket, no_rpc) = closed_port("address");
    let conf = Conf::load(Some(&yarn.hdfs.conf_dir())).unwrap();
    let client_port = conf.get("yarn.resourcemanager.address").unwrap();
    let closed = no_rpc.rsplit_once('=').unwrap().1;
    let yarn_token = Token { service: format!("{},{closed}", by_ip(&client_port)), ..yarn_token(yarn) };
    let launchers = Token { kind: "YARN_AM_RM_TOKEN".into(), ..Token::default() };
    gateway.environment.insert("KRB5CCNAME".into(), "FILE:none".into());
    gateway.environment.insert("HADOOP_TOKEN_FILE_LOCATION".into(), "tokens".into());

    write_tokens(&gateway, &[&hdfs_token(yarn)]);
    let error = gateway.fail(&["yarn-session", "-d"]).await.unwrap();
    assert_contains(&error, &["has no `RM_DELEGATION_TOKEN` for", &client_port]);

    for options in [&["-Dyarn.appmaster.slots=0"][..], &[&no_rpc]] {
        write_tokens(&gateway, &[&hdfs_token(yarn), &yarn_token, &launchers]);
        assert_runs_as(&gateway, "alice", options).await;
    }
    until("YARN to spare a token", async || Ok(yarn.log("resourcemanager")?.contains("Did not cancel")))
        .await
        .unwrap();
}

fn write_tokens(gateway: &Gateway<'_>, tokens: &[&Token]) {
    let tokens = tokens.iter().map(|token| (token.service.clone(), (*token).clone())).collect();
    gateway.write("tokens", Credentials { tokens, ..Credentials::default() }.encode()).unwrap();
}

fn hdfs_token(yarn: &Yarn) -> Token {
    let renewer = thalweg_hadoop::user::name();
    let answer =
        as_alice(yarn, &[&format!("{}/webhdfs/v1/?op=GETDELEGATIONTOKEN&renewer={renewer}", yarn.hdfs.web)]);
    let token = Token::from_url_string(answer["Token"]["urlString"].as_str().unwrap()).unwrap();
    Token { kind: TOKEN_KIND.into(), service: by_ip(yarn.hdfs.url.trim_start_matches("hdfs://")), ..token }
}

fn yarn_token(yarn: &Yarn) -> Token {
    let url = format!("{}/ws/v1/cluster/delegation-token", yarn.hdfs.endpoint("resourcemanager").unwrap());
    let answer =
        as_alice(yarn, &[&url, "-H", "Content-Type: application/json", "-d", r#"{"renewer": "alice"}"#]);
    Token::from_url_string(answer["token"].as_str().unwrap()).unwrap()
}

fn as_alice(yarn: &Yarn, arguments: &[&str]) -> Value {
    let mut curl = Command::new("curl");
    curl.args(["-sSf", "--max-time", "30", "--noproxy", "*", "--negotiate", "-u", ":"]);
    let output = curl.args(arguments).envs(yarn.environment()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn by_ip(address: &str) -> String {
    address.replace("localhost", "127.0.0.1")
}
