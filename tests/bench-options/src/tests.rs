use super::*;

fn parse(line: &str) -> Result<Options, String> {
    let words = ["bench"].into_iter().chain(line.split_whitespace());
    let options = Options::try_parse_from(words).map_err(|error| error.to_string())?;
    options.check()?;
    Ok(options)
}

#[test]
fn defaults_depend_on_what_is_measured() {
    for (line, seconds, clients) in [
        ("", 10, &[1, 64, 500][..]),
        ("--only links", 40, &[1, 64, 500]),
        ("idle", 120, &[1, 64, 500]),
        ("--only pictures --cards", 4, &[1, 16]),
        ("--seconds 3 --clients 2,5 idle", 3, &[2, 5]),
    ] {
        let options = parse(line).unwrap();
        assert_eq!(options.seconds(), seconds, "{line}");
        assert_eq!(options.clients(), clients, "{line}");
    }
}

#[test]
fn long_parts_run_only_when_named() {
    use Part::*;
    assert_eq!(parse("").unwrap().only, [Writes, Reads, Each, Uploads, Http, Failover]);
    assert_eq!(parse("--only growth,catch-up").unwrap().only, [Growth, CatchUp]);
}

#[test]
fn errors_name_the_mistake() {
    for (line, named) in [
        ("--only writes,all", "'all'"),
        ("--seconds 0", "'0'"),
        ("--clients 1,0", "'0'"),
        ("--beside-build no/such/program", "'no/such/program'"),
        ("--tls --beside-etcd etcd", "cannot be used with"),
        ("--only pictures --cards --beside-garage .", "cannot be used with"),
        ("--only pictures,reads", "runs alone"),
        ("--only pictures --tls", "runs alone"),
        ("--only links,plug", "runs alone"),
        ("--only plug --tls", "no comparison"),
        ("--only plug --failovers 0", "at least one"),
        ("--beside-garage .", "needs --only pictures"),
        ("--cards", "--only catch-up"),
    ] {
        let message = parse(line).expect_err(line);
        assert!(message.contains(named), "{line}: {message}");
    }
}

#[test]
fn h2load_runs_alone_or_beside_etcd() {
    assert!(parse("--only h2load --beside-etcd etcd").is_ok());
    assert!(parse("--only h2load,writes").is_err() && parse("--only h2load --tls").is_err());
}
