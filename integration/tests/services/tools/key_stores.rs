//! Reads the key stores that `openssl` and Java's `keytool` write.

use std::{fs, process::Command};

use thalweg_net::KeyStore;

/// `old.p12` has the ciphers of Java 8. The client's certificate is of version 1, as in Kafka's manual.
const SCRIPT: &str = "
    new='openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    $new -x509 -subj /CN=other -keyout other.key -out other.pem
    $new -x509 -subj /CN=ca -keyout ca.key -out ca.pem
    $new -subj /CN=client -keyout key.pem | openssl x509 -req -CA ca.pem -CAkey ca.key -out own.pem
    cat key.pem own.pem ca.pem >plain.pem
    openssl pkcs8 -topk8 -in key.pem -passout pass:secret | cat - own.pem ca.pem >encrypted.pem
    openssl pkcs8 -topk8 -in key.pem -outform DER -nocrypt -out plain.pk8
    openssl pkcs8 -topk8 -in key.pem -outform DER -passout pass:secret -out encrypted.pk8
    openssl x509 -in ca.pem -outform DER -out ca.der
    export='openssl pkcs12 -export -in plain.pem -certfile other.pem -name own -passout pass:secret'
    $export -out new.p12
    $export -out old.p12 -legacy
    import='keytool -importkeystore -srckeystore new.p12 -srcstorepass secret -srcalias own -deststorepass secret'
    $import -destkeystore java.p12 -deststoretype PKCS12
    $import -destkeystore java.jks -deststoretype JKS -destkeypass another
    keytool -importcert -noprompt -file ca.pem -keystore trust.jks -storetype JKS -storepass secret";

#[test]
fn every_format_gives_the_same_key_and_chain() {
    let folder = tempfile::tempdir().unwrap();
    let made = Command::new("sh").args(["-ec", SCRIPT]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let file = |name: &str| folder.path().join(name);
    let text = |name: &str| fs::read_to_string(file(name)).unwrap();
    for name in ["encrypted.pem", "new.p12", "old.p12", "java.p12", "java.jks"] {
        let path = file(name);
        let locked = KeyStore::new(&path, "`store`");
        let store =
            locked.with_password(Some("secret")).with_key_password((name == "java.jks").then_some("another"));
        assert_eq!(
            store.private_key_pem().unwrap() + &store.chain_pem().unwrap(),
            text("plain.pem"),
            "{name}"
        );
        for wrong in [locked, store.with_password(Some("wrong")), store.with_key_password(Some("wrong"))] {
            assert!(wrong.private_key().unwrap_err().to_string().contains("missing or wrong"), "{name}");
        }
        fs::write(&path, &fs::read(&path).unwrap()[..200]).unwrap();
        assert!(store.chain().unwrap_err().to_string().contains("is damaged"), "{name}");
    }
    for name in ["plain.pk8", "encrypted.pk8"] {
        let key = KeyStore::new(&file(name), "`key`").with_password(Some("secret")).private_key_pem();
        assert_eq!(key.unwrap(), text("key.pem"), "{name}");
    }
    assert_eq!(KeyStore::new(&file("ca.der"), "`store`").certificates_pem().unwrap(), text("ca.pem"));
    assert_eq!(KeyStore::new(&file("trust.jks"), "`store`").certificates_pem().unwrap(), text("ca.pem"));
}
