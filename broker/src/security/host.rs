//! Client addresses as Kafka's ACLs name them, in Java's spelling: `10.0.0.1` and `0:0:0:0:0:0:0:1`.

#![forbid(unsafe_code)]

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The host of a client, as `InetAddress.getHostAddress` writes it. A client with an IPv4 address has the same one on a listener with
/// an IPv6 address. A link-local address has the number of its interface behind it: `fe80:0:0:0:0:0:0:1%2`.
pub(crate) fn host_of(address: SocketAddr) -> String {
    match address {
        SocketAddr::V4(address) => address.ip().to_string(),
        SocketAddr::V6(address) => match address.scope_id() {
            0 => written(*address.ip()),
            scope => format!("{}%{scope}", written(*address.ip())),
        },
    }
}

/// The host of a rule in the same spelling: `::1` and `::ffff:10.0.0.1` are addresses too. What is no address stays as it is.
pub(super) fn host_of_rule(host: &str) -> String {
    let (ip, scope) = host.split_once('%').map_or((host, None), |(ip, scope)| (ip, Some(scope)));
    match (ip.parse(), scope) {
        (Ok(IpAddr::V6(ip)), Some(scope)) => format!("{}%{scope}", written(ip)),
        (Ok(IpAddr::V6(ip)), None) => written(ip),
        _ => host.to_owned(),
    }
}

/// Whether a rule for a host is about a client, both in this spelling. A link-local address without an interface is one of any.
pub(super) fn is_host(rule: &str, client: &str) -> bool {
    rule == client || client.split_once('%').is_some_and(|(ip, _)| ip == rule)
}

/// Whether a client is in a range of addresses, such as `10.0.0.0/8` (KIP-1276).
pub(super) fn is_in_range(range: &str, client: &str) -> bool {
    let address = |host: &str| host.split('%').next()?.parse::<IpAddr>().ok();
    let Some((first, length)) = range.split_once('/') else { return false };
    let Ok(length) = length.parse::<u32>() else { return false };
    let (first, client, bits) = match (address(first), address(client)) {
        (Some(IpAddr::V4(first)), Some(IpAddr::V4(client))) => {
            (first.to_bits().into(), client.to_bits().into(), u32::BITS)
        }
        (Some(IpAddr::V6(first)), Some(IpAddr::V6(client))) => {
            (first.to_bits(), client.to_bits(), u128::BITS)
        }
        _ => return false,
    };
    let differs: u128 = first ^ client;
    // With a length of 0 no bit has to be the same.
    length <= bits && differs.checked_shr(bits - length).unwrap_or(0) == 0
}

fn written(ip: Ipv6Addr) -> String {
    if let Some(ip) = ip.to_ipv4_mapped() {
        return ip.to_string();
    }
    ip.segments().map(|segment| format!("{segment:x}")).join(":")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddrV6;

    #[test]
    fn hosts_are_written_as_java_does() {
        // What getHostAddress of JDK 25 gives for each.
        for (address, java) in [
            ("10.0.0.1:1", "10.0.0.1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1"),
            ("[::1]:1", "0:0:0:0:0:0:0:1"),
            ("[::10.0.0.1]:1", "0:0:0:0:0:0:a00:1"),
            ("[2001:db8::A0:0:1]:1", "2001:db8:0:0:0:a0:0:1"),
        ] {
            assert_eq!(host_of(address.parse().unwrap()), java);
        }
        let linked = SocketAddrV6::new("fe80::1".parse().unwrap(), 1, 0, 2);
        assert_eq!(host_of(linked.into()), "fe80:0:0:0:0:0:0:1%2");
    }

    #[test]
    fn a_range_has_the_clients_that_kafka_finds_in_it() {
        // What CidrUtils of Kafka 4.4.0 says.
        let in_range = [
            ("10.0.0.0/8", "10.1.2.3"),
            ("10.9.9.9/8", "10.1.2.3"),
            ("10.0.0.0/24", "10.0.0.255"),
            ("10.0.0.1/32", "10.0.0.1"),
            ("0.0.0.0/0", "255.255.255.255"),
            ("::/0", "0:0:0:0:0:0:0:1"),
            ("::1/128", "0:0:0:0:0:0:0:1"),
            ("2001:db8::/32", "2001:db8:0:0:0:0:0:1"),
            ("fe80::1%2/64", "fe80:0:0:0:0:0:0:1%2"),
        ];
        let others = [
            ("10.0.0.0/8", "11.0.0.1"),
            ("10.0.0.0/33", "10.0.0.1"),
            ("10.0.0.1", "10.0.0.1"),
            ("10.0.0.0/", "10.0.0.1"),
            ("10.0.0/8", "10.0.0.1"),
            ("::/0", "10.0.0.1"),
            ("0.0.0.0/0", "0:0:0:0:0:0:0:1"),
            ("2001:db8::/32", "2001:db9:0:0:0:0:0:1"),
        ];
        assert!(in_range.iter().all(|(range, client)| is_in_range(range, client)));
        assert!(!others.iter().any(|(range, client)| is_in_range(range, client)));
    }

    #[test]
    fn a_rule_holds_however_its_address_is_written() {
        let holds = |rule: &str, client: &str| is_host(&host_of_rule(rule), client);
        assert!(holds("::1", "0:0:0:0:0:0:0:1") && holds("::ffff:10.0.0.1", "10.0.0.1"));
        assert!(holds("2001:DB8::1", "2001:db8:0:0:0:0:0:1") && holds("10.0.0.1", "10.0.0.1"));
        let linked = "fe80:0:0:0:0:0:0:1%2";
        assert!(holds("fe80::1%2", linked) && holds("fe80::1", linked) && holds(linked, linked));
        assert!(!holds("fe80::1%3", linked) && !holds("::1", "10.0.0.1"));
        assert_eq!(host_of_rule("host.example.com"), "host.example.com");
    }
}
