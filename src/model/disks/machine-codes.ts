/** The rows of the health code table about machines and zones. */

export const machineCodes = {
  MACHINE_DOWN: {
    meaning:
      'No meta node, storage node or gateway of a machine answers. Clients use the other machines. Repair replaces its replicas where there is room. The codes that follow from it are only in the JSON, with `coveredBy`.',
    check:
      'Check the power and the network of the machine, and whether its services run. `holdfast incident ls` shows its incident.',
    act: 'Start the machine, and stop no other until it is back. If it is permanently lost, run `holdfast machine remove NAME` and add another.',
    verify: 'The code clears. The incident closes when every chunk is fully replicated.',
    undo: 'A removed machine must be added again.',
    page: 'nodes.md#machine-down',
  },
  WRITING_ALONE: {
    meaning:
      'In a cluster of two servers and a witness, one server is away or has no working disk, so the other takes puts alone. Those objects are lost with that server. The code stays until repair has copied them.',
    check:
      '`holdfast machine ls` shows the server that is away, and `holdfast repair status` the copying after its return.',
    act: 'Bring the other server back or replace it. Do not stop the server that the summary names.',
    verify: 'The code clears, and `holdfast status` says that any machine may fail.',
    undo: 'Nothing to undo.',
    page: 'two-machines.md#while-one-server-is-away',
  },
  MACHINES_FEW: {
    meaning:
      'The cluster has fewer machines than the default three replicas, so some replicas of a chunk fail together. It is expected with `holdfast up`. This is a notice: it does not change the verdict.',
    check: '`holdfast node ls` shows the machine of each node. Is the same `--machine` set on different machines?',
    act: 'For data that matters, run storage nodes on three machines. Repair then spreads the replicas.',
    verify: 'The notice clears.',
    undo: 'Drain and remove the new nodes.',
    page: 'nodes.md#machines',
  },
  REPLICAS_LIMITED: {
    meaning:
      'The cluster grows from one disk, and keeps one or two copies because it has had no more disks. This is a notice: it does not change the verdict.',
    check: '`holdfast defaults` shows the number of copies. A new disk counts once it is healthy and has room.',
    act: 'For data that matters, add disks or machines until there are three. Repair then copies the stored data.',
    verify: 'The notice clears, and `holdfast status` becomes healthy when the copies are made.',
    undo: 'Remove the disks, and run `holdfast defaults set --lower-replicas`.',
    page: 'defaults.md#replicas',
  },
  MACHINE_SPANS_ZONES: {
    meaning:
      'The nodes of one machine name different zones. A failure of that machine affects all those zones. This is a notice: it does not change the verdict.',
    check: '`holdfast node ls` shows the zone and the machine of each node.',
    act: 'Restart the nodes of the machine one at a time with the same `--zone`, or correct their `--machine`.',
    verify: 'The notice clears.',
    undo: 'Restart them with the former flags.',
    page: 'nodes.md#machines',
  },
  META_JOIN_FAILED: {
    meaning:
      'The cluster lacks a meta member, and the meta node of a machine that it chose did not join. It tries another machine, or the same one after a delay that grows from a minute to a day. This is a notice: it does not change the verdict.',
    check: 'The summary gives the cause. Read `logs/` in the data directory of that machine.',
    act: 'Open the first port of the machine (7400) to the other machines, or free up space in its data directory. `holdfast meta transfer` ends the delay.',
    verify: '`holdfast machine ls` shows the member, and the notice clears.',
    undo: 'Nothing to undo.',
    page: 'machines.md#meta-members',
  },
  META_ONE_MACHINE: {
    meaning:
      'The cluster has several machines, but the meta nodes have no quorum without one of them. This is a notice: it does not change the verdict.',
    check: '`holdfast meta ls` shows the machine of each meta node.',
    act: 'With `holdfast server`, join machines until there are three. Otherwise run three meta nodes, or two and a witness, on three machines: run `holdfast meta add ID=HOST:PORT` for each new one, then `holdfast meta remove ID` for those that share a machine.',
    verify: 'The notice clears.',
    undo: 'Add and remove the members again.',
    page: 'nodes.md#what-the-cluster-can-lose',
  },
  META_ONE_ZONE: {
    meaning:
      'The data is in several zones, but the meta nodes have no quorum without one of them, or their zones are not known. This is a notice: it does not change the verdict.',
    check: '`holdfast meta ls` shows the zone of each meta node.',
    act: 'Run the meta nodes in three zones; a witness is enough for the third. Give `--zone` to each one that has no storage node on its machine.',
    verify: 'The notice clears.',
    undo: 'Add and remove the members again.',
    page: 'nodes.md#what-the-cluster-can-lose',
  },
  DENY_INEFFECTIVE: {
    meaning:
      'A stored policy has a Deny that can never apply to an action or a principal that it names. Only `doctor` reports this code.',
    check: 'Read the statement with `holdfast policy get NAME`, or with `aws s3api get-bucket-policy`.',
    act: 'Correct or remove the statement, and put the policy again.',
    verify: '`holdfast doctor` no longer names it.',
    undo: 'Put a policy without the new statement.',
    page: 'users.md#a-deny-that-can-never-apply',
  },
  LEADER_HANDED_OVER: {
    meaning: 'The meta leader could not do its job and handed over to another member. This is a notice.',
    check: 'The summary names the former leader and the cause. Its log has the event `leader hands over`.',
    act: 'Repair the network, firewall or disk of that machine. Until then, the cluster has one able leader fewer.',
    verify: 'After `holdfast meta transfer ID`, that node stays the leader. The notice also ends after 10 minutes.',
    undo: 'Nothing to undo.',
    page: 'metadata.md#automatic-handover',
  },
} as const
