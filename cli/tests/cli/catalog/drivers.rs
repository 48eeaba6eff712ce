//! Secrets of lasting tables. The suite `drivers` runs this, because it needs the connector `jdbc`.

use super::{
    PASSWORD, assert_hidden_in,
    embedded::{shell, site},
    with_password, write_key,
};

#[test]
fn a_secret_is_encrypted_and_stays_with_its_address() {
    let site = site();
    let shell = shell(&site);
    let create = format!("USE CATALOG thalweg; {}", with_password("db"));
    shell.refuses(&create, "there is no key to encrypt it");
    site.configure("security.catalog.key-file: $SITE/key");
    write_key(&site, "the first key of this site");
    shell.rows(&create);
    shell.rows(
        "USE CATALOG thalweg; ALTER TABLE db SET ('scan.fetch-size' = '5'); CREATE TABLE same LIKE db;",
    );
    let shown = shell.rows("SHOW CREATE TABLE same").concat();
    assert!(shown.contains("'password' = '******'") && !shown.contains(PASSWORD), "{shown}");
    assert_hidden_in(&site.path("catalogs"));

    let other = "'url' = 'jdbc:postgresql://127.0.0.1:2/shop'";
    for script in [
        format!("USE CATALOG thalweg; ALTER TABLE db SET ({other})"),
        format!("USE CATALOG thalweg; CREATE TABLE copy WITH ({other}) LIKE db"),
        format!("CREATE TABLE copy WITH ({other}) LIKE db; SELECT * FROM copy"),
        format!("SELECT * FROM db /*+ OPTIONS({other}) */"),
        format!("INSERT INTO db /*+ OPTIONS({other}) */ VALUES (1)"),
        format!("DELETE FROM db /*+ OPTIONS({other}) */"),
    ] {
        shell.refuses(&script, "was given for another address");
    }
    shell.rows(&format!("USE CATALOG thalweg; ALTER TABLE same SET ({other}, 'password' = 'another')"));
    let hinted = "CREATE VIEW v AS SELECT * FROM db /*+ OPTIONS('password' = 'x') */ WHERE id > 0";
    shell.refuses(&format!("USE CATALOG thalweg; {hinted}"), "only a table's own options are encrypted");
    let filled = with_password("filled").replace(");", ") AS SELECT 1 AS id");
    shell.refuses(&format!("USE CATALOG thalweg; {filled}"), "would show it");

    write_key(&site, "another key of this site");
    shell.refuses("SELECT * FROM db", "encrypted with another key");
}
