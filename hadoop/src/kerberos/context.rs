//! The client's side of a GSSAPI security context: the handshake, then signing or encrypting messages.

use std::{
    fmt,
    ptr::{null, null_mut},
};

use super::{
    error::Error,
    gssapi::{Api, CONTINUE_NEEDED, Credential, Handle, Input, KERBEROS, Output, Owned, SERVICE_NAME},
};

/// Mutual authentication, replay and sequence detection, confidentiality and integrity. The lowest bit,
/// delegation, is off because it would hand the user's ticket to the server.
const FLAGS: u32 = 0b11_1110;

/// A security context with one server. Its methods never contact the KDC.
pub struct Context {
    api: &'static Api,
    handle: Handle,
    credential: Credential,
    target: Owned,
    established: bool,
}

// SAFETY: GSSAPI handles belong to no thread.
unsafe impl Send for Context {}
// SAFETY: the handles are only used through `&mut self`.
unsafe impl Sync for Context {}

impl Context {
    /// Gets a ticket for `service@host`, which may block on the KDC, and returns the first token to send.
    pub(super) fn initiate(credential: Credential, target: &str) -> Result<(Self, Vec<u8>), Error> {
        let api = Api::get()?;
        let target = api.name(target, &SERVICE_NAME)?;
        let mut context = Self { api, handle: null_mut(), credential, target, established: false };
        let token = context.advance(&[])?;
        Ok((context, token))
    }

    /// Takes the server's token and returns the next one to send, which may be empty.
    pub fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        if self.established || self.handle.is_null() {
            return Err(Error::Other { reason: "the server sent a token after the handshake".to_owned() });
        }
        self.advance(token)
    }

    /// Returns whether the server has proved its identity.
    pub fn is_established(&self) -> bool {
        self.established
    }

    /// Returns the client's principal.
    pub fn principal(&self) -> &str {
        &self.credential.principal
    }

    /// Signs a message, and also encrypts it if `encrypt` is set.
    pub fn wrap(&mut self, message: &[u8], encrypt: bool) -> Result<Vec<u8>, Error> {
        let mut output = Output::empty();
        // SAFETY: the context is live or null, which the library refuses.
        self.api.check(|minor| unsafe {
            (self.api.wrap)(minor, self.handle, encrypt.into(), 0, &Input::new(message), null(), &mut output)
        })?;
        Ok(output.to_vec())
    }

    /// Verifies and returns the server's next message. If `encrypted` is set, clear text is refused.
    pub fn unwrap(&mut self, token: &[u8], encrypted: bool) -> Result<Vec<u8>, Error> {
        let (mut output, mut was_encrypted) = (Output::empty(), 0);
        // SAFETY: the context is live or null, which the library refuses.
        self.api.check(|minor| unsafe {
            (self.api.unwrap)(minor, self.handle, &Input::new(token), &mut output, &mut was_encrypted, null())
        })?;
        if encrypted && was_encrypted == 0 {
            return Err(Error::Other { reason: "the server did not encrypt a message".to_owned() });
        }
        Ok(output.to_vec())
    }

    fn advance(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        let mut output = Output::empty();
        self.api.check(|minor| {
            // SAFETY: the credential and the name are live, and the context is live or null.
            let major = unsafe {
                (self.api.init_sec_context)(
                    minor,
                    self.credential.owned.handle,
                    &mut self.handle,
                    self.target.handle,
                    &KERBEROS,
                    FLAGS,
                    0,
                    null(),
                    &Input::new(token),
                    null(),
                    &mut output,
                    null(),
                    null(),
                )
            };
            self.established = major == 0;
            major & !CONTINUE_NEEDED
        })?;
        Ok(output.to_vec())
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: the context is live or null, and has no other owner.
        unsafe { (self.api.delete_sec_context)(&mut 0, &mut self.handle, null()) };
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("principal", &self.principal()).finish_non_exhaustive()
    }
}
