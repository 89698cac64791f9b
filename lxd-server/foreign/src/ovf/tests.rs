//! Translations of descriptors in the styles of VMware and VirtualBox.

use serde_json::json;

use super::*;

const DISKS: &str = r#"
    <References><File ovf:id="f1" ovf:href="a.vmdk"/><File ovf:id="f2" ovf:href="b.vmdk"/></References>
    <DiskSection>
      <Disk ovf:diskId="a" ovf:fileRef="f1" ovf:capacity="2" ovf:capacityAllocationUnits="byte * 2^30"/>
      <Disk ovf:diskId="b" ovf:fileRef="f2" ovf:capacity="1048576"/>
      <Disk ovf:diskId="empty" ovf:capacity="${spare}" ovf:capacityAllocationUnits="byte*2^20"/>
    </DiskSection>"#;

const BOOT_DISK: &str = "ResourceType=17,ElementName=Disk A,HostResource=ovf:/disk/a,Parent=3";

/// Returns an item with the elements in a list of `NAME=TEXT`.
fn item(fields: &str) -> String {
    let fields = fields.split(',').filter_map(|field| field.split_once('='));
    let elements = fields.map(|(name, text)| format!("<rasd:{name}>{text}</rasd:{name}>\n"));
    format!("<Item>{}</Item>", String::from_iter(elements))
}

/// Returns a descriptor with these items, and further elements of its system.
fn descriptor(items: &[&str], rest: &str) -> String {
    let items = String::from_iter(items.iter().map(|fields| item(fields)));
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
        <Envelope xmlns="urn:ovf" xmlns:ovf="urn:ovf" xmlns:rasd="urn:rasd" xmlns:vmw="urn:vmw">{DISKS}
          <VirtualSystem ovf:id="2nd Web (old)"><VirtualHardwareSection>{items}</VirtualHardwareSection>{rest}</VirtualSystem>
        </Envelope>"#
    )
}

fn translated(text: &str) -> Result<Machine, InvalidMachine> {
    translate(text, &Destination::example(json!({})))
}

fn of_vmware() -> String {
    let items = [
        "ResourceType=3,VirtualQuantity=4",
        "ResourceType=4,VirtualQuantity=8,AllocationUnits=byte * 2^30",
        "ResourceType=6,InstanceID=3,ResourceSubType=VirtualSCSI",
        "ResourceType=17,ElementName=Spare,HostResource=ovf:/disk/empty,Parent=3,AddressOnParent=10",
        "ResourceType=17,ElementName=Disk B,HostResource=ovf:/disk/b,Parent=3,AddressOnParent=2",
        &format!("{BOOT_DISK},AddressOnParent=11,InstanceID=9"),
        "ResourceType=10,ElementName=NIC 1,ResourceSubType=VmxNet3,Connection=LAN,Address=00:50:56:AA:00:01",
        "ResourceType=10,ElementName=NIC 2,ResourceSubType=E1000,Connection=vmbr7",
        "ResourceType=15,ElementName=CD-ROM 1",
        "ResourceType=1,ResourceSubType=vmware.vtpm",
    ];
    let rest = r#"
        <Name>dc01</Name>
        <OperatingSystemSection vmw:osType="windows2019srv_64Guest"/>
        <vmw:BootOrderSection vmw:type="disk" vmw:instanceId="9"/>
        <vmw:Config vmw:key="firmware" vmw:value="efi"/>
        <vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="true"/>
        <ProductSection><Property ovf:key="spare" ovf:value="3"/></ProductSection>"#;
    descriptor(&items, rest)
}

#[test]
fn a_machine_of_vmware_keeps_its_hardware_on_emulated_buses() {
    let machine = translated(&of_vmware()).unwrap();
    let new = &machine.instance;

    let summary = [
        "boot.mode=uefi-secureboot",
        "hardware.os=windows",
        "limits.cpu=4",
        "limits.memory=8192MiB",
        "volatile.eth0.hwaddr=00:50:56:aa:00:01",
        "disk1 (Disk B): io.bus=sata type=disk",
        "disk2 (Spare): io.bus=sata type=disk",
        "eth0 (NIC 1): io.bus=vmxnet3 name=eth0 network=lxdbr0 type=nic",
        "eth1 (NIC 2): io.bus=e1000e name=eth1 network=vmbr7 type=nic",
        "root (Disk A): io.bus=sata path=/ pool=local type=disk",
    ];
    assert_eq!(machine.summary(&new.config, &new.devices), summary);
    assert_eq!(new.name, "dc01");

    let disks = Vec::from_iter(machine.disks.iter().map(|disk| (disk.file.as_deref(), disk.bytes)));
    assert_eq!(disks, [(Some("a.vmdk"), 2 << 30), (Some("b.vmdk"), 1 << 20), (None, 3 << 20)]);

    assert!(new.notes.iter().any(|note| note.contains("BitLocker")), "{new:?}");
    assert_eq!(new.notes.last().unwrap(), "Dropped parts of the OVA: CD-ROM 1, vApp properties");
}

#[test]
fn the_section_of_virtualbox_has_the_firmware_and_the_nics() {
    let items = [
        "ResourceType=4,VirtualQuantity=1536,AllocationUnits=MegaBytes",
        "ResourceType=20,InstanceID=3,ResourceSubType=VirtioSCSI",
        "ResourceType=17,HostResource=/disk/a,Parent=3",
        "ResourceType=10,ResourceSubType=E1000,Connection=NAT",
    ];
    let rest = r#"<Machine><Hardware><Firmware type="EFI64"/><Network>
        <Adapter slot="0" enabled="false" MACAddress="080027000001"/>
        <Adapter slot="1" enabled="true" MACAddress="0800270000AB" type="virtio"/>
        </Network></Hardware></Machine>"#;
    let new = translated(&descriptor(&items, rest)).unwrap().instance;

    let config = json!({
        "boot.mode": "uefi-nosecureboot",
        "limits.memory": "1536MiB",
        "volatile.eth0.hwaddr": "08:00:27:00:00:ab",
    });
    assert_eq!(json!(new.config), config);
    assert_eq!(
        ["root", "eth0"].map(|name| &new.devices[name]["io.bus"]),
        ["virtio-scsi", "virtio"]
    );
    assert_eq!(new.name, "vm-2nd-Web-old");
}

#[test]
fn only_the_default_deployment_option_applies() {
    let options =
        r#"<Configuration ovf:id="small"/><Configuration ovf:id="large" ovf:default="true"/>"#;
    let variants =
        [("configuration='huge large'", 8), ("configuration='small'", 1), ("bound='max'", 9)];
    let variants = String::from_iter(variants.map(|(attribute, count)| {
        let fields = item(&format!("InstanceID=1,VirtualQuantity={count}"));
        fields.replace("<Item>", &format!("<Item ovf:{attribute}>"))
    }));

    let text = descriptor(&["ResourceType=3,InstanceID=1,VirtualQuantity=2", BOOT_DISK], options);
    let text = text.replace("</VirtualHardwareSection>", &(variants + "</VirtualHardwareSection>"));
    let new = translated(&text).unwrap().instance;
    assert_eq!(json!(new.config), json!({"boot.mode": "bios", "limits.cpu": "8"}));
    assert!(new.notes.is_empty(), "{new:?}");
}

#[test]
fn descriptors_that_windows_has_saved_give_the_same_machine() {
    let marked = format!("\u{feff}{}", of_vmware().replace('\n', "\r\n"));
    let utf16 = marked.replace("UTF-8", "UTF-16");

    for file in [marked.into_bytes(), utf16.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        let machine = translated(&shared_api::text::decode(&file).unwrap()).unwrap();
        assert_eq!(Ok(machine), translated(&of_vmware()));
    }
}

#[test]
fn unusable_descriptors_are_rejected_with_the_cause() {
    let valid = descriptor(&[BOOT_DISK], "");
    let nested = format!("{}<References>", "<a xmlns:b='c'>".repeat(3000));

    for (old, new, cause) in [
        ("</Envelope>", "", "not valid XML"),
        ("<Envelope", "<!DOCTYPE a [<!ENTITY b SYSTEM 'file:///etc/passwd'>]><Envelope", "DTD"),
        ("<References>", nested.as_str(), "too many namespaces"),
        ("</Envelope>", "<VirtualSystem/></Envelope>", "several"),
        ("ovf:/disk/a", "ovf:/disk/c", "refers to \"c\""),
        ("ovf:/disk/a", "ovf:/disk/empty", "neither a file nor a size"),
        ("ovf:fileRef=\"f1\"", "", "boot disk"),
        ("ovf:fileRef=\"f1\"", "ovf:parentRef='b'", "changes of another disk"),
        ("ovf:href=\"a.vmdk\"", "ovf:chunkSize='9'", "chunks"),
    ] {
        let error = translated(&valid.replace(old, new)).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
