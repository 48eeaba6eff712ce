//! Checks DIGEST-MD5 against the examples of RFC 2831 and against the JDK, whose implementation Hadoop uses.

use base64::prelude::*;

use super::*;
use crate::rpc::protection::Wrapper;

const CHRIS: Exchange = Exchange { user: "chris", password: "secret", uri: "/default", client_nonce: "c" };

/// An exchange between the client and the server of OpenJDK 17, after which each wrapped [`MESSAGES`].
struct Recording {
    offer: &'static str,
    nonce: &'static str,
    client_nonce: &'static str,
    proof: &'static str,
    sent: [&'static str; 2],
    received: [&'static str; 2],
}

/// With 3DES, these need the least and the most padding.
const MESSAGES: [&[u8]; 2] = [b"first", b"second"];

const RECORDINGS: [Recording; 3] = [
    Recording {
        offer: "qop=auth-int",
        nonce: "EwJAEFOa5iMS4q09COjaZzWO1s0Tirv7aOGJWvgd",
        client_nonce: "6aBKUQpm9PGSFJ3c6DSwtA4WGimzTcc9PV/E7g3r",
        proof: "rspauth=b155d76efbb3b20f1ed7c7efb596f8a7",
        sent: ["Zmlyc3T/bqgCYLpcK4yvAAEAAAAA", "c2Vjb25kWK1EkBEgW9iFUAABAAAAAQ=="],
        received: ["Zmlyc3QTLV7QJ0xV2LqCAAEAAAAA", "c2Vjb25k7uzRI2vZkUjZ6AABAAAAAQ=="],
    },
    Recording {
        offer: "qop=auth-conf,cipher=3des",
        nonce: "Vyd5fuBnd7fltQB8T58YtMucuxqNb/j77nByKopm",
        client_nonce: "zcnoiVqOMh6YOJgfF6q4ehcP9G1pBuOeFciUQdZa",
        proof: "rspauth=4236087fe958b6280c7f32dce1dc8e72",
        sent: ["I+raUfyXEORJRMCluwWRawABAAAAAA==", "dytp6L6396sOVxf6Hl88rrI5VS/j3mxMAAEAAAAB"],
        received: ["UgsJDtNVegcZ/xcK/P80YgABAAAAAA==", "PqJWyr41qH08Xslfj9J40K+FCfFIpRPPAAEAAAAB"],
    },
    Recording {
        offer: "qop=auth-conf,cipher=rc4",
        nonce: "b/NLMKtbZGRVZ74R2wRiTmF3qGP3wYh4690SsIf3",
        client_nonce: "91hPlYLKCSjA3NykaQhOMMkMPR4Lek4vBv/C9c4h",
        proof: "rspauth=ce21ea5f1efc80edcfcb687f95bbfbbb",
        sent: ["nILeXXB+Aoryzq7Pm7+MAAEAAAAA", "OnPGYrLlsG0/rbHOdDJ77AABAAAAAQ=="],
        received: ["r8AiXtsUHTcKG9NOC/NOAAEAAAAA", "c6XKyIv7y5wLJdX/eH9eOAABAAAAAQ=="],
    },
];

impl Recording {
    fn wrapper(&self) -> Box<dyn Wrapper> {
        let challenge = format!(r#"realm="default",nonce="{}",{}"#, self.nonce, self.offer);
        let exchange = Exchange { client_nonce: self.client_nonce, ..CHRIS };
        let (_, unverified) = exchange.respond(challenge.as_bytes(), &[]).unwrap();
        unverified.verify(self.proof.as_bytes()).unwrap().unwrap().wrapper
    }
}

fn bytes(base64: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(base64).unwrap()
}

fn respond(challenge: &str, wanted: &[Protection]) -> Result<String, String> {
    let result = CHRIS.respond(challenge.as_bytes(), wanted);
    result.map(|(response, _)| response).map_err(|fault| fault.at("server").to_string())
}

#[test]
fn the_examples_of_the_rfc_are_reproduced() {
    for (service, nonce, client_nonce, digest, proof) in [
        (
            "imap",
            "OA6MG9tEQGm2hh",
            "OA6MHXh6VqTrRk",
            "d388dad90d4bbd760a152321f2143af7",
            "rspauth=ea40f60335c427b5527b84dbabcdfffd",
        ),
        (
            "acap",
            "OA9BSXrbuRhWay",
            "OA9BSuZWMSpW8m",
            "6084c6db3fede7352c551284490fd0fc",
            "rspauth=2f0b3d7c3c2e486600ef710726aa2eae",
        ),
    ] {
        let challenge = format!(r#"realm="elwood.innosoft.com",nonce="{nonce}",qop="auth",charset=utf-8"#);
        let exchange = Exchange { uri: &format!("{service}/elwood.innosoft.com"), client_nonce, ..CHRIS };
        let (response, unverified) = exchange.respond(challenge.as_bytes(), &[]).unwrap();
        assert!(response.ends_with(&format!("response={digest},qop=auth")), "{response}");
        assert!(unverified.verify(proof.as_bytes()).unwrap().is_none());
    }
}

#[test]
fn messages_are_wrapped_as_by_the_jdk() {
    for recording in RECORDINGS {
        let mut wrapper = recording.wrapper();
        for (index, message) in MESSAGES.into_iter().enumerate() {
            assert_eq!(wrapper.wrap(message).unwrap(), bytes(recording.sent[index]));
            assert_eq!(wrapper.unwrap(&bytes(recording.received[index])).unwrap(), message);
        }
    }
}

#[test]
fn changed_shortened_and_repeated_tokens_are_refused() {
    for recording in RECORDINGS {
        let token = bytes(recording.received[0]);
        for index in 0..token.len() {
            let mut changed = token.clone();
            changed[index] ^= 1;
            for bad in [&changed, &token[..index], &token[index + 1..]] {
                assert!(recording.wrapper().unwrap(bad).is_err());
            }
        }
        let mut wrapper = recording.wrapper();
        assert!(wrapper.unwrap(&token).is_ok());
        assert!(wrapper.unwrap(&token).is_err());
    }
}

#[test]
fn protection_may_be_raised_but_not_lowered() {
    use Protection::*;
    let two_levels = r#"nonce=n, qop = "auth, auth-int""#;
    assert!(respond(two_levels, &[Privacy, Integrity, Authentication]).unwrap().ends_with("auth-int"));
    assert!(respond("nonce=n,qop=auth-int", &[Authentication]).unwrap().ends_with("auth-int"));
    assert!(respond(two_levels, &[Privacy]).unwrap_err().contains("requires `privacy`"));
}

#[test]
fn quoted_values_keep_their_commas_and_quotes() {
    let nonce = r#"nonce="a,\"b\\""#;
    assert!(respond(nonce, &[]).unwrap().contains(nonce));
}

#[test]
fn unusable_challenges_are_refused() {
    for (challenge, expected) in [
        ("", "`nonce`"),
        ("nonce=\"open", "malformed"),
        ("nonce=n,qop=auth-int,maxbuf=-1", "`maxbuf`"),
        ("nonce=n,qop=auth-int,maxbuf=16", "too small"),
        ("nonce=n,qop=auth-conf,cipher=\"des,rc4-40\"", "enable `3des` or `rc4`"),
    ] {
        let error = respond(challenge, &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
