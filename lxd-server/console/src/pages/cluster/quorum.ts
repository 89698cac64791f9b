import type { Member } from "../../api/types";

type Seat = Pick<Member, "server_name" | "roles" | "status">;

const ROLES = {
  witness: "Witness",
  "database-leader": "Leader",
  database: "Voter",
  "database-standby": "Stand-by",
};

/** Returns how many more voters may fail, besides `failing`. A negative number means no quorum. */
export function spareVoters(members: Seat[], failing = ""): number {
  const voters = members.filter(({ roles }) => roles.includes("database"));
  const online = voters.filter(
    (voter) => voter.status !== "Offline" && voter.server_name !== failing,
  );
  return online.length - (Math.floor(voters.length / 2) + 1);
}

export function roleOf({ roles }: Seat): string {
  return Object.entries(ROLES).find(([role]) => roles.includes(role))?.[1] ?? "Spare";
}
