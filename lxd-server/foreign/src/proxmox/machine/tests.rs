//! Translations of configurations in the format of qm.conf(5).

use serde_json::json;

use super::*;

/// Translates a configuration whose backup contains these disks, each with 1 GiB.
fn translated(lines: &str, disks: &[&str]) -> Result<Machine, InvalidMachine> {
    let maps = disks.iter().map(|disk| format!("{MAP}{disk}:drive-{disk}:tank:raw:\n"));
    let sizes = disks.iter().map(|disk| (format!("drive-{disk}"), 1 << 30)).collect();
    let text = format!("{lines}\n{}", String::from_iter(maps));
    translate_machine(&text, &sizes, &Destination::example(json!({})))
}

/// Returns the device, the file and the bus of each disk.
fn disks(machine: &Machine) -> Vec<String> {
    let lines = machine.disks.iter().map(|disk| {
        let bus = &machine.instance.devices[&disk.device]["io.bus"];
        format!("{} {} {bus}", disk.device, disk.file.as_ref().unwrap())
    });
    lines.collect()
}

#[track_caller]
fn assert_note(machine: &Machine, text: &str) {
    let notes = &machine.instance.notes;
    assert!(notes.iter().any(|note| note.contains(text)), "{notes:?}");
}

#[test]
fn windows_keeps_its_hardware_and_its_virtio_devices() {
    let lines = "#Files%3A office\nbios: ovmf\nboot: order=ide2;scsi1;net0\ncores: 3\nsockets: 2\ncpu: host\n\
        efidisk0: tank:vm-1-disk-0,efitype=4m,pre-enrolled-keys=1\nide2: none,media=cdrom\nmemory: current=8192\n\
        name: files.example.org\nnet0: virtio=BC:24:11:00:00:0A,bridge=vmbr0,firewall=1,rate=1\nonboot: 1\n\
        ostype: win11\nscsi0: tank:vm-1-disk-1,size=1G\nscsi1: tank:vm-1-disk-2,ssd=1\nvirtio0: tank:vm-1-disk-3\n\
        scsihw: virtio-scsi-single\nsmbios1: uuid=0a1b2c3d-0000-4000-8000-000000000001\ntpmstate0: tank:vm-1-disk-4";
    let stored = ["efidisk0", "scsi0", "scsi1", "tpmstate0", "virtio0"];
    let machine = translated(lines, &stored).unwrap();
    let new = &machine.instance;

    let config = json!({
        "boot.autostart": "true",
        "boot.mode": "uefi-secureboot",
        "hardware.os": "windows",
        "limits.cpu": "6",
        "limits.memory": "8192MiB",
        "volatile.eth0.hwaddr": "bc:24:11:00:00:0a",
        "volatile.uuid": "0a1b2c3d-0000-4000-8000-000000000001",
    });
    assert_eq!(json!(new.config), config);
    assert_eq!([&new.name, &new.description], ["files", "Files: office"]);
    assert_eq!(
        disks(&machine),
        [
            "root drive-scsi1 virtio-scsi",
            "disk1 drive-scsi0 virtio-scsi",
            "disk2 drive-virtio0 virtio-blk"
        ]
    );

    assert_eq!(new.devices["eth0"]["io.bus"], "virtio");
    assert_eq!(new.devices["eth0"]["limits.max"], "8000kbit");
    assert_eq!(new.devices["tpm"]["type"], "tpm");
    for text in ["BitLocker", "variables of the firmware", "firewall", ": cpu, ide2, scsi1.ssd"] {
        assert_note(&machine, text);
    }
    assert_eq!(translated(&lines.replace('\n', "\r\n"), &stored), Ok(machine));
}

#[test]
fn the_firewall_is_named_also_for_a_nic_that_is_not_connected() {
    let lines = "scsi0: a\nnet0: virtio=02:00:00:00:00:01,bridge=vmbr0,firewall=1,link_down=1";
    let machine = translated(lines, &["scsi0"]).unwrap();

    assert_note(&machine, "is not connected");
    assert_note(&machine, "no longer filters \"net0\"");
}

#[test]
fn nics_keep_the_names_that_their_slots_gave_them() {
    let nics = "scsi0: a\nnet0: virtio=02:00:00:00:00:01,bridge=vmbr0\nnet2: virtio=02:00:00:00:00:02,bridge=vmbr7";
    for (board, names) in [
        ("", "eth0=ens18,eth1=ens20"),
        ("machine: pc-i440fx-8.1\n", "eth0=ens18,eth1=ens20"),
        ("machine: q35\n", "eth0=enp6s18,eth1=enp6s20"),
    ] {
        let machine = translated(&format!("{board}{nics}"), &["scsi0"]).unwrap();
        assert_eq!(machine.instance.config["volatile.hardware.nics"], names, "{board}");
    }
}

#[test]
fn a_guest_without_virtio_gets_sata_and_emulated_nics() {
    let lines = "boot: cdn\nbootdisk: sata0\nsata0: a\nscsi2: b\nscsi10: c\nide0: d,backup=0\n\
        net0: rtl8139=02:00:00:00:00:01,bridge=vmbr0\nnet2: model=vmxnet3,macaddr=02:00:00:00:00:02,bridge=vmbr7\n\
        net10: e1000=02:00:00:00:00:03,bridge=vmbr9";
    let machine = translated(lines, &["sata0", "scsi2", "scsi10"]).unwrap();
    let new = &machine.instance;

    let expected = ["root drive-sata0 sata", "disk1 drive-scsi2 sata", "disk2 drive-scsi10 sata"];
    assert_eq!(disks(&machine), expected);
    assert_eq!(["eth0", "eth1"].map(|nic| &new.devices[nic]["io.bus"]), ["e1000e", "vmxnet3"]);
    assert_eq!(new.config["volatile.eth1.hwaddr"], "02:00:00:00:00:02");
    assert_eq!([&new.config["boot.mode"], &new.config["limits.memory"]], ["bios", "512MiB"]);

    assert_note(&machine, "lacks disk \"ide0\"");
    assert_note(&machine, "eth2 nic network=NETWORK io.bus=e1000e hwaddr=02:00:00:00:00:03");
}

#[test]
fn many_disks_keep_their_order_and_only_some_use_sata() {
    let names = Vec::from_iter((0..18).map(|number| format!("scsi{number}")));
    let lines = String::from_iter(names.iter().map(|name| format!("{name}: volume\n")));
    let machine = translated(&lines, &Vec::from_iter(names.iter().map(String::as_str))).unwrap();

    let all = disks(&machine);
    assert!(all[1..].is_sorted(), "{all:?}");
    assert_eq!(all[16..], ["disk16 drive-scsi16 sata", "disk17 drive-scsi17 virtio-scsi"]);
    assert_note(&machine, "\"scsi17\" needs a driver");
}

#[test]
fn backups_without_the_data_of_a_disk_are_rejected() {
    let error = translated("scsi0: a,backup=0", &[]).unwrap_err();
    assert!(error.to_string().contains("boot disk"), "{error}");

    let text = format!("scsi0: a\n{MAP}scsi0:drive-scsi0:tank:raw:");
    let error = translate_machine(&text, &BTreeMap::new(), &Destination::default()).unwrap_err();
    assert!(error.to_string().contains("disk \"scsi0\""), "{error}");
}
