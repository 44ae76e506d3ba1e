/**
 * Groups the commands in `holdfast --help` and `holdfast help commands` by task. Every top-level command needs a place in this table.
 */

import type { Command } from 'commander'

/** What a new user needs, in that order. */
export const firstCommands: Readonly<Record<string, string>> = {
  server: 'create a cluster on this machine, or join one',
  status: 'show the health of the cluster; "doctor" says what to do',
  address: 'give the cluster one address that survives the loss of a machine',
  user: 'give an application a bucket and a key',
  alert: 'hear of failures by mail or in a chat',
  undo: 'get back what was deleted or overwritten',
  archive: 'keep a copy of all data elsewhere, and get files back from it',
  'master-key': 'save the key that a restore needs',
  migrate: 'move in from MinIO or another S3 store',
}

/** What a user of `server` needs. `--help` shows only these. */
export const mainCommands: readonly string[] = [
  'mb rb bucket put get ls du cp mv rm sync share volume',
  'server status doctor alert machine disk address quota defaults erasure upgrade',
  'user key policy grant token',
  'undo revert archive export master-key replication drill migrate env help',
].flatMap((names) => names.split(' '))

const groups: Readonly<Record<string, readonly string[]>> = {
  'Store and read data:': 'mb rb bucket put get cat ls find du stat cp mv rm erase sync watch share chunk'.split(' '),
  'Use block volumes:': ['volume'],
  'Run a cluster:': ['server', 'up', 'meta', 'witness', 'storage', 's3', 'nbd', 'replicator'],
  'Check health:': ['status', 'doctor', 'alert', 'usage', 'console', 'incident', 'fsck', 'tasks', 'clock'],
  'Maintain a cluster:': [
    'machine',
    'disk',
    'node',
    'gateway',
    'address',
    'repair',
    'scrub',
    'balance',
    'quota',
    'defaults',
    'erasure',
    'webhook',
    'upgrade',
  ],
  'Control access:': [
    'user',
    'group',
    'key',
    'assume-role',
    'policy',
    'grant',
    'role',
    'whoami',
    'security',
    'cert',
    'token',
  ],
  'Back up and recover:': [
    'undo',
    'revert',
    'archive',
    'backup',
    'restore',
    'export',
    'takeover',
    'master-key',
    'deletes',
    'replication',
  ],
  'Test and measure:': ['drill', 'rehearse', 'bench'],
  'Set up and learn:': ['apply', 'migrate', 'env', 'profile', 'completion', 'help'],
}

/** Puts the commands into their groups, in the order of the table. */
export function groupCommands(program: Command): void {
  for (const [heading, names] of Object.entries(groups)) {
    for (const command of program.commands) if (names.includes(command.name())) command.helpGroup(heading)
  }
  const order = Object.values(groups).flat()
  // Commander prints groups in the order of its own list and has no setting for it.
  const commands = program.commands as Command[]
  commands.sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()))
}
