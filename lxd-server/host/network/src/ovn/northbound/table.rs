//! The tables of the northbound database that describe networks, and the columns that the daemon controls.
//!
//! Other columns are ignored, because OVN writes some of them, such as `up` and `tag`.

/// A table. Rows are written in this order, so parents precede their members, and rules precede ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Table {
    Switch,
    Router,
    PortGroup,
    AddressSet,
    ChassisGroup,
    Chassis,
    Dhcp,
    Acl,
    Policy,
    Route,
    Nat,
    RouterPort,
    LoadBalancer,
    Dns,
    SwitchPort,
}

/// The column with the mark of the cluster, which all tables have.
pub(super) const LABELS: &str = "external_ids";

impl Table {
    pub(super) const ALL: [Self; 15] = [
        Self::Switch,
        Self::Router,
        Self::PortGroup,
        Self::AddressSet,
        Self::ChassisGroup,
        Self::Chassis,
        Self::Dhcp,
        Self::Acl,
        Self::Policy,
        Self::Route,
        Self::Nat,
        Self::RouterPort,
        Self::LoadBalancer,
        Self::Dns,
        Self::SwitchPort,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Switch => "Logical_Switch",
            Self::Router => "Logical_Router",
            Self::PortGroup => "Port_Group",
            Self::AddressSet => "Address_Set",
            Self::ChassisGroup => "HA_Chassis_Group",
            Self::Chassis => "HA_Chassis",
            Self::Dhcp => "DHCP_Options",
            Self::Acl => "ACL",
            Self::Policy => "Logical_Router_Policy",
            Self::Route => "Logical_Router_Static_Route",
            Self::Nat => "NAT",
            Self::RouterPort => "Logical_Router_Port",
            Self::LoadBalancer => "Load_Balancer",
            Self::Dns => "DNS",
            Self::SwitchPort => "Logical_Switch_Port",
        }
    }

    /// Returns the columns that are compared as a whole. A column that a wanted row does not set is cleared.
    pub(super) fn columns(self) -> impl Iterator<Item = &'static str> {
        let columns = match self {
            Self::Switch => "name other_config qos_rules load_balancer_group forwarding_groups",
            Self::Router => "name enabled options load_balancer_group",
            Self::PortGroup | Self::ChassisGroup => "name",
            Self::AddressSet => "name addresses",
            Self::Chassis => "chassis_name priority",
            Self::Dhcp => "cidr options",
            Self::Acl => "name priority direction match action log severity meter options",
            Self::Policy => "priority match action nexthop nexthops options",
            Self::Route => "route_table ip_prefix policy nexthop output_port options",
            Self::Nat => {
                "type external_ip logical_ip external_mac external_port_range logical_port \
                allowed_ext_ips exempted_ext_ips options"
            }
            Self::RouterPort => {
                "name mac networks peer enabled options ipv6_ra_configs ha_chassis_group \
                gateway_chassis"
            }
            Self::LoadBalancer => "name protocol vips options health_check selection_fields",
            Self::Dns => "records",
            Self::SwitchPort => {
                "name type addresses port_security enabled options parent_name tag_request \
                dhcpv4_options dhcpv6_options ha_chassis_group"
            }
        };
        columns.split(' ').chain([LABELS])
    }

    /// Returns the columns that list other rows, which are added and removed individually.
    pub(super) fn member_columns(self) -> &'static [&'static str] {
        match self {
            Self::Switch => &["ports", "acls", "load_balancer", "dns_records"],
            Self::Router => &["ports", "static_routes", "policies", "nat", "load_balancer"],
            Self::PortGroup => &["ports", "acls"],
            Self::ChassisGroup => &["ha_chassis"],
            _ => &[],
        }
    }

    /// Returns whether the column `name` identifies a row.
    pub(super) fn is_named(self) -> bool {
        self != Self::Acl && self.columns().any(|column| column == "name")
    }

    /// Returns whether rows exist without a parent. The database deletes other rows together with their last reference.
    pub(super) fn is_root(self) -> bool {
        !self.member_columns().is_empty()
            || matches!(self, Self::AddressSet | Self::Dhcp | Self::LoadBalancer | Self::Dns)
    }
}
