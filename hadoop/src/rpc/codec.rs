//! The wire format. A frame is a 32-bit length followed by length-delimited protobuf messages.
//!
//! Under a security layer, the stream of frames is cut into pieces, regardless of where frames end. Each
//! piece is wrapped and sent in a SASL frame.

use bytes::{Buf, Bytes, BytesMut};
use prost::Message;

use super::{error::Fault, exception::RemoteException, protection::SecurityLayer};
use crate::proto::common::{
    OperationProto, RpcKindProto, RpcRequestHeaderProto, RpcResponseHeaderProto, RpcSaslProto,
    RpcStatusProto, SaslState,
};

pub const SASL_CALL_ID: i32 = -33;
pub const CONTEXT_CALL_ID: i32 = -3;

/// Hadoop's default for `ipc.maximum.response.length`.
const FRAME_BYTES_MAX: usize = 128 << 20;

/// The server's answer to one call.
pub struct Response {
    pub call_id: i32,
    pub body: Result<Bytes, RemoteException>,
}

/// Translates between frames and the bytes of one connection.
#[derive(Default)]
pub struct Codec {
    /// Bytes to write to the socket.
    pub outgoing: BytesMut,
    /// Bytes read from the socket.
    pub incoming: BytesMut,
    pub layer: Option<SecurityLayer>,
    unwrapped: BytesMut,
}

impl Codec {
    /// Adds a frame to the outgoing bytes.
    pub fn encode(&mut self, frame: &[u8]) -> Result<(), Fault> {
        let Some(layer) = &mut self.layer else {
            self.outgoing.extend_from_slice(frame);
            return Ok(());
        };
        for piece in frame.chunks(layer.message_bytes_max) {
            let message = sasl_message(SaslState::Wrap, Some(layer.wrapper.wrap(piece)?));
            self.outgoing.extend_from_slice(&sasl_frame(&message));
        }
        Ok(())
    }

    /// Takes the next response from the incoming bytes, if all of it has arrived.
    pub fn decode(&mut self) -> Result<Option<Response>, Fault> {
        let Some(layer) = &mut self.layer else {
            return take_response(&mut self.incoming);
        };
        loop {
            if let Some(response) = take_response(&mut self.unwrapped)? {
                return Ok(Some(response));
            }
            let Some(wrapped) = take_response(&mut self.incoming)? else {
                return Ok(None);
            };
            self.unwrapped.extend_from_slice(&layer.wrapper.unwrap(wrapped.into_sasl()?.token())?);
        }
    }
}

impl Response {
    pub fn into_sasl(self) -> Result<RpcSaslProto, Fault> {
        if self.call_id != SASL_CALL_ID {
            return Err(Fault::Protocol("expected a SASL message".into()));
        }
        Ok(RpcSaslProto::decode_length_delimited(self.body.map_err(Fault::Remote)?)?)
    }
}

pub fn request_header(call_id: i32, client_id: &[u8], retry_count: Option<i32>) -> RpcRequestHeaderProto {
    RpcRequestHeaderProto {
        rpc_kind: Some(RpcKindProto::RpcProtocolBuffer.into()),
        rpc_op: Some(OperationProto::RpcFinalPacket.into()),
        call_id,
        client_id: client_id.into(),
        retry_count,
    }
}

/// Builds a frame. The messages in `body` are already length-delimited.
pub fn frame(header: &impl Message, body: &[u8]) -> Vec<u8> {
    let header = header.encode_length_delimited_to_vec();
    let length = (header.len() + body.len()) as u32;
    [&length.to_be_bytes(), header.as_slice(), body].concat()
}

pub fn sasl_message(state: SaslState, token: Option<Vec<u8>>) -> RpcSaslProto {
    RpcSaslProto { state: state.into(), token, auths: Vec::new() }
}

pub fn sasl_frame(message: &RpcSaslProto) -> Vec<u8> {
    frame(&request_header(SASL_CALL_ID, &[], None), &message.encode_length_delimited_to_vec())
}

fn take_response(buffer: &mut BytesMut) -> Result<Option<Response>, Fault> {
    let Some(mut frame) = take_frame(buffer)? else {
        return Ok(None);
    };
    let header = RpcResponseHeaderProto::decode_length_delimited(&mut frame)?;
    let exception = || RemoteException::new(header.exception_class_name(), header.error_msg());
    let body = match RpcStatusProto::try_from(header.status) {
        Ok(RpcStatusProto::Success) => Ok(frame),
        Ok(RpcStatusProto::Error) => Err(exception()),
        Ok(RpcStatusProto::Fatal) => return Err(Fault::Remote(exception())),
        Err(_) => return Err(Fault::Protocol(format!("unknown status {}", header.status))),
    };
    Ok(Some(Response { call_id: header.call_id.cast_signed(), body }))
}

fn take_frame(buffer: &mut BytesMut) -> Result<Option<Bytes>, Fault> {
    let length = match buffer.first_chunk() {
        None => return Ok(None),
        Some(b"HTTP") => return Err(Fault::Protocol("it is a web server".into())),
        // Older versions have no frames. Their refusal begins with the call id -1.
        Some([0xff, 0xff, 0xff, 0xff]) => {
            return Err(Fault::Remote(RemoteException::new(
                "VersionMismatch",
                "Hadoop RPC version 9 was refused",
            )));
        }
        Some(&prefix) => u32::from_be_bytes(prefix) as usize,
    };
    if length > FRAME_BYTES_MAX {
        return Err(Fault::Protocol(format!(
            "a frame of {length} bytes exceeds the limit of {FRAME_BYTES_MAX}"
        )));
    }
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(length).freeze()))
}
