//! A node of a cluster that answers as a test's script says. The scripted controllers and leaders of all tests are made of it.

use bytes::{Buf, Bytes, BytesMut};
use loglane_protocol::Message;
use loglane_protocol::messages::api_versions_response::ApiVersion;
use loglane_protocol::messages::{ApiKey, ApiVersionsResponse, RequestHeader};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

/// The API of a request, its version, and the request.
pub(crate) type Asked = (ApiKey, i16, Bytes);

/// Serves a free port of the loopback interface as long as the process lasts, and returns the port. `script` gives the encoded response
/// to each request but ApiVersions. The APIs in `versions` must have flexible versions.
pub(crate) fn listen(
    versions: ApiVersionsResponse,
    script: impl Fn(Asked) -> BytesMut + Send + Sync + 'static,
) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let script = Arc::new(move |asked: Asked| match asked {
        (ApiKey::ApiVersions, version, _) => written(&versions, version),
        asked => script(asked),
    });
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let script = Arc::clone(&script);
            // It ends with the connection.
            std::thread::spawn(move || serve(&mut socket.unwrap(), &*script));
        }
    });
    port
}

fn serve(socket: &mut TcpStream, script: &dyn Fn(Asked) -> BytesMut) -> Option<()> {
    loop {
        let mut size = [0; 4];
        socket.read_exact(&mut size).ok()?;
        let mut request = vec![0; u32::from_be_bytes(size) as usize];
        socket.read_exact(&mut request).ok()?;
        let mut request = Bytes::from(request);
        let key = ApiKey::try_from((&request[..]).get_i16()).unwrap();
        let version = (&request[2..]).get_i16();
        let header = RequestHeader::decode(&mut request, key.request_header_version(version));
        let correlation_id = header.unwrap().correlation_id.to_be_bytes();
        // The header of each response but that to ApiVersions ends with the number of its tagged fields.
        let tags: &[u8] = if key == ApiKey::ApiVersions { &[] } else { &[0] };
        let response = [&correlation_id, tags, &script((key, version, request))].concat();
        let size = u32::try_from(response.len()).unwrap().to_be_bytes();
        socket.write_all(&[&size[..], &response].concat()).ok()?;
    }
}

/// The response to ApiVersions of a node that has these APIs, each up to a version.
pub(crate) fn versions(apis: &[(ApiKey, i16)]) -> ApiVersionsResponse {
    let api = |&(key, max): &(ApiKey, i16)| {
        ApiVersion::default().with_api_key(key as i16).with_max_version(max)
    };
    ApiVersionsResponse::default().with_api_keys(apis.iter().map(api).collect())
}

pub(crate) fn written<M: Message>(message: &M, version: i16) -> BytesMut {
    let mut bytes = BytesMut::new();
    message.encode(&mut bytes, version).unwrap();
    bytes
}
