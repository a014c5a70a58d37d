//! Finds the ports that a firewall closes: on this board from ufw's rules, and on any board from connections
//! that time out. Rules may be narrow on purpose, so no finding here changes the exit code.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use proto::v1::StatusResponse;

use crate::commands::doctor::{
    facts::{Config, Facts},
    finding::Finding,
    ufw::{FirewallRules, Packet, PacketVerdict, Subnet, VRRP_GROUP},
};

const CHECK: &str = "firewall";

pub fn run_checks(facts: &Facts) -> Vec<Finding> {
    let mut findings = check_this_board(facts).unwrap_or_default();
    for (board, port) in &facts.cluster.filtered_ports {
        findings.push(Finding {
            advice: "If a firewall drops the cameras' connections too, they stop while that board has the shared address."
                .into(),
            next: format!("on {board}: sudo rusty-kv doctor"),
            ..Finding::ok(CHECK, format!("{board} answers, but connections from here to its port {port} time out"))
        });
    }
    findings
}

/// Returns whether a finding reports a closed port. Such findings are ok, so only their advice marks them.
pub fn has_closed_ports(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.check == CHECK && !finding.advice.is_empty())
}

/// Checks ufw's rules for each local network. Returns `None` if ufw is off, or no node reports its ports.
fn check_this_board(facts: &Facts) -> Option<Vec<Finding>> {
    let machine = facts.machine.as_ref().filter(|machine| machine.has_firewall)?;
    let node = facts.node.as_ref()?;
    let Some(rules) = &machine.firewall_rules else {
        let why = "ufw is on, and only root may read its rules";
        return Some(vec![Finding::unknown(CHECK, why, "sudo rusty-kv doctor")]);
    };

    let status = node.status_reply.as_ref()?.as_ref().ok()?;
    let config = node.config.clone().and_then(Result::ok).unwrap_or_default();
    let listeners = Listeners::of(status, &config);

    let mut findings: Vec<_> =
        machine.subnets.iter().map(|subnet| check_subnet(rules, subnet, &listeners)).collect();
    // A cable and the Wi-Fi often lead to one network.
    findings.dedup();
    Some(findings)
}

/// The ports and the address at which this board must be reachable. ufw lets mDNS in by itself.
struct Listeners {
    /// The label and the ports of each TCP service.
    tcp: Vec<(&'static str, RangeInclusive<u16>)>,
    shared_address: Option<Ipv4Addr>,
    /// Whether the board has yet to join a cluster. It then needs VRRP too: most clusters share an address.
    is_blank: bool,
}

impl Listeners {
    fn of(status: &StatusResponse, config: &Config) -> Listeners {
        let shared = status.shared.clone().unwrap_or_default();
        let is_http_local = config.http.is_some_and(|http| http.ip().is_loopback());
        let http_port = if is_http_local { 0 } else { shared.http_port };

        let mut tcp = Vec::new();
        for (name, port) in [("gRPC", status.port), ("HTTP", http_port), ("FTP", shared.ftp_port)] {
            if let Ok(port @ 1..) = u16::try_from(port) {
                tcp.push((name, port..=port));
            }
        }
        if shared.ftp_port != 0
            && let Some((first, last)) = config.ftp_passive_ports
        {
            tcp.push(("FTP data", first..=last));
        }

        Listeners { tcp, shared_address: shared.address.parse().ok(), is_blank: status.cluster_id.is_empty() }
    }
}

/// Reports which listeners the subnet cannot reach, with the ufw commands that open them.
fn check_subnet(rules: &FirewallRules, subnet: &Subnet, listeners: &Listeners) -> Finding {
    let network = subnet.network;
    let shared_address = listeners.shared_address.filter(|address| network.contains(*address));
    let destinations = [subnet.own, shared_address.unwrap_or(subnet.own)];

    let mut closed_labels = Vec::new();
    let mut closed_ports = Vec::new();
    let mut worst = PacketVerdict::Allowed;
    for (name, ports) in &listeners.tcp {
        let packets = ports.clone().flat_map(|port| destinations.map(|to| Packet::Tcp { to, port }));
        let verdict =
            packets.map(|packet| rules.verdict(subnet, packet)).max().unwrap_or(PacketVerdict::Allowed);
        if verdict != PacketVerdict::Allowed {
            closed_labels.push(format!("{} ({name})", in_ufw_syntax(ports)));
            closed_ports.push(in_ufw_syntax(ports));
            worst = worst.max(verdict);
        }
    }

    let mut commands = Vec::new();
    if !closed_ports.is_empty() {
        commands.push(format!(
            "{} from {network} to any port {} proto tcp",
            allow_command(worst),
            closed_ports.join(",")
        ));
    }

    let vrrp = rules.verdict(subnet, Packet::Vrrp);
    if (shared_address.is_some() || listeners.is_blank) && vrrp != PacketVerdict::Allowed {
        closed_labels.push("VRRP (the shared address)".into());
        commands.push(format!("{} from {network} to {VRRP_GROUP}", allow_command(vrrp)));
    }

    if closed_labels.is_empty() {
        return Finding::ok(CHECK, format!("ufw lets {network} reach the node"));
    }
    Finding {
        advice: "Cameras, phones and other boards cannot connect there, unless a rule admits each of them."
            .into(),
        next: commands.join(" && "),
        ..Finding::ok(CHECK, format!("ufw keeps {network} out of {}", closed_labels.join(", ")))
    }
}

/// Returns the start of the command that admits a denied packet. The first matching rule decides, so the new
/// rule must precede one that denies.
fn allow_command(verdict: PacketVerdict) -> &'static str {
    if verdict == PacketVerdict::DeniedByRule { "sudo ufw prepend allow" } else { "sudo ufw allow" }
}

fn in_ufw_syntax(ports: &RangeInclusive<u16>) -> String {
    if ports.len() == 1 { ports.start().to_string() } else { format!("{}:{}", ports.start(), ports.end()) }
}

#[cfg(test)]
mod tests {
    use proto::v1::SharedEndpoint;

    use super::*;
    use crate::commands::doctor::finding::CheckState;

    /// Checks a board whose only rule is `tuple`: an action, a protocol, the ports and a destination.
    fn finding(tuple: &str) -> Finding {
        let shared = SharedEndpoint {
            address: "10.0.0.50".into(),
            http_port: 50080,
            ftp_port: 21,
            ..Default::default()
        };
        let status = StatusResponse { port: 50051, shared: Some(shared), ..Default::default() };
        let config = Config { ftp_passive_ports: Some((50100, 50199)), ..Config::default() };

        let rules = FirewallRules::parse("", &format!("### tuple ### {tuple} any 0.0.0.0/0 in"));
        let subnet = Subnet::new("eth0".into(), Ipv4Addr::new(10, 0, 0, 11), 24);
        check_subnet(&rules, &subnet, &Listeners::of(&status, &config))
    }

    #[test]
    fn command_opens_only_what_is_closed() {
        let partly = finding("allow tcp 50051,50100:50150 0.0.0.0/0");
        assert_eq!(partly.state, CheckState::Ok);
        assert_eq!(
            partly.next,
            "sudo ufw allow from 10.0.0.0/24 to any port 50080,21,50100:50199 proto tcp && \
             sudo ufw allow from 10.0.0.0/24 to 224.0.0.18"
        );
        assert!(has_closed_ports(&[partly]) && !has_closed_ports(&[finding("allow any any 0.0.0.0/0")]));
        assert!(finding("deny tcp 21 0.0.0.0/0").next.starts_with("sudo ufw prepend allow"));
    }

    #[test]
    fn rule_for_the_own_address_does_not_open_the_shared_one() {
        assert!(finding("allow any any 10.0.0.11").detail.contains("50080 (HTTP)"));
    }
}
