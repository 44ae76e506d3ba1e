/** The commands that people are told to type: every `holdfast ...` of the operating pages, and how tests run each. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const folder = 'docs/operating'

export interface DocumentedCommand {
  readonly page: string
  /** Without `holdfast`, comments and continued lines. */
  readonly command: string
}

/** Commands in code blocks and between backquotes; `holdfast meta ...` stands for any and is none. */
export function documentedCommands(): DocumentedCommand[] {
  const pages = [...readdirSync(folder).filter((name) => name.endsWith('.md')), '../VOLUMES.md']
  return pages.flatMap((page) => {
    const text = readFileSync(join(folder, page), 'utf8').replace(/\\\n\s*/g, '')
    const found = text.matchAll(/(?:^[ \t]*(?:npx )?|`(?:npx )?|"\$\()holdfast ([a-z][^`\n|#)]*)/gm)
    return [...found]
      .map(([, command = '']) => command.replace(/\s*&&.*/, '').trim())
      .filter((command) => !command.endsWith('...'))
      .map((command) => ({ page, command }))
  })
}

/**
 * How a documented command is run: `*` in a pattern stands for one word, `**` for the rest. `args` run against the test's
 * cluster, in this order, and must end with `code` (0 when it is left out); `by` names the test that runs it on a cluster of its own.
 */
export type Runbook = readonly [
  pattern: string,
  run: { readonly args: string; readonly code?: number } | { readonly by: string },
]

export const runbooks: readonly Runbook[] = [
  ['status', { args: 'status' }],
  ['status --watch', { args: 'status --watch --timeout 1500ms' }],
  ['status --json', { args: 'status --json' }],
  ['status --details', { args: 'status --details' }],
  ['tasks', { args: 'tasks' }],
  ['tasks --problems', { args: 'tasks --problems' }],
  ['doctor', { args: 'doctor' }],
  ['node ls', { args: 'node ls' }],
  ['node show *', { args: 'node show s1' }],
  ['gateway ls', { args: 'gateway ls' }],
  ['upgrade --roll', { by: 'test/long/upgrades/roll.test.ts' }],
  ['storage rebuild-identity **', { by: 'test/real/storage-tools.test.ts' }],
  ['machine remove *', { by: 'test/long/server/machine-down.test.ts' }],
  ['machine', { args: 'machine ls' }],
  ['disk ls', { args: 'disk ls' }],
  ['disk activate *', { by: 'test/long/replacement/mounts.test.ts' }],
  ['disk **', { by: 'test/long/replacement/three-machines.test.ts' }],
  ['machine ls', { args: 'machine ls' }],
  ['meta remove * --yes', { by: 'test/meta/control/members/witness.test.ts' }],
  ['machine maintain * --for *', { by: 'test/long/server/server-machines.test.ts' }],
  ['machine maintain', { by: 'test/long/server/meta-drive.test.ts' }],
  ['machine maintain *', { by: 'test/long/erasure/three-servers.test.ts' }],
  ['takeover --yes', { by: 'test/long/archive/restore-failures.test.ts' }],
  ['takeover --yes --force', { by: 'test/archive/takeover/takeover.test.ts' }],
  ['du', { args: 'du' }],
  ['machine activate *', { by: 'test/long/server/server-machines.test.ts' }],
  ['machine members *', { by: 'test/long/server/server-machines.test.ts' }],
  ['bucket minio-compatible **', { by: 'test/long/migration/replace-minio.test.ts' }],
  ['defaults', { by: 'test/real/one-disk.test.ts' }],
  ['defaults set --replicas * --object-ownership *', { by: 'test/real/one-disk.test.ts' }],
  ['defaults set --encryption * --minio-compatible *', { by: 'test/real/server-applications.test.ts' }],
  ['defaults set --virtual-host on', { by: 'test/real/server-applications.test.ts' }],
  ['defaults set --undo *', { by: 'test/cli/undo/period.test.ts' }],
  ['defaults set --kms-key *', { by: 'test/long/security/kms-names.test.ts' }],
  ['undo', { args: 'undo' }],
  ['undo **', { by: 'test/cli/undo/undo.test.ts' }],
  ['erase **', { by: 'test/cli/undo/erase.test.ts' }],
  ['defaults set --erasure *', { by: 'test/cli/erasure/defaults.test.ts' }],
  ['defaults set --lower-replicas', { by: 'test/real/one-disk.test.ts' }],
  ['gateway forget', { by: 'test/long/endpoint/gateway-status.test.ts' }],
  ['gateway forget *', { by: 'test/long/endpoint/gateway-status.test.ts' }],
  ['incident ls', { args: 'incident ls' }],
  ['incident ls --window *', { args: 'incident ls --window 24h' }],
  ['incident show *', { args: 'incident show 1' }],
  ['meta ls', { args: 'meta ls' }],
  ['upgrade', { args: 'upgrade' }],
  ['upgrade --yes', { args: 'upgrade --yes' }],
  ['clock status', { args: 'clock status' }],
  ['clock confirm --yes', { args: 'clock confirm --yes' }],
  ['clock correct', { args: 'clock correct' }],
  ['deletes status', { args: 'deletes status' }],
  ['deletes resume', { args: 'deletes resume' }],
  ['deletes resume --yes', { args: 'deletes resume --yes' }],
  ['quota ls', { args: 'quota ls' }],
  ['quota set photos --bytes **', { args: 'quota set photos --bytes 500GiB --objects 1000000' }],
  ['quota set --cluster --bytes *', { args: 'quota set --cluster --bytes 40TiB' }],
  ['quota set .volumes --bytes *', { by: 'test/cli/volumes/volumes.test.ts' }],
  ['erasure **', { by: 'test/long/erasure/erasure.test.ts' }],
  ['mb videos', { by: 'test/long/first-year/first-year.test.ts' }],
  ['mb photos', { by: 'test/long/erasure/erasure.test.ts' }],
  ['volume **', { by: 'test/cli/volumes/volumes.test.ts' }],
  ['nbd', { by: 'test/long/volumes/nbd-clients.test.ts' }],
  ['nbd **', { by: 'test/long/volumes/nbd-clients.test.ts' }],
  ['repair status', { args: 'repair status' }],
  ['repair pause', { args: 'repair pause' }],
  ['repair pause --for *', { args: 'repair pause --for 2h' }],
  ['repair pause --all', { args: 'repair pause --all', code: 4 }],
  ['repair resume', { args: 'repair resume' }],
  ['repair set --preset *', { args: 'repair set --preset balanced' }],
  ['repair set --rate *', { args: 'repair set --rate 200MiB' }],
  ['repair set --preset balanced --rate none', { args: 'repair set --preset balanced --rate none' }],
  ['scrub status', { args: 'scrub status' }],
  ['scrub start', { args: 'scrub start' }],
  ['scrub start --node *', { args: 'scrub start --node s1' }],
  ['scrub resume', { args: 'scrub resume' }],
  ['chunk why *', { args: 'chunk why CHUNK' }],
  ['chunk stat *', { args: 'chunk stat CHUNK' }],
  ['stat', { by: 'test/real/store.test.ts' }],
  ['fsck', { args: 'fsck' }],
  ['fsck --deep', { args: 'fsck --deep' }],
  ['balance plan', { args: 'balance plan' }],
  ['balance on --tolerance *', { args: 'balance on --tolerance 5' }],
  ['balance off', { args: 'balance off' }],
  ['meta transfer', { args: 'meta transfer' }],
  ['meta transfer *', { args: 'meta transfer m2' }],
  ['node maintenance * --for *', { args: 'node maintenance s1 --for 30m --yes' }],
  ['node activate *', { args: 'node activate s1' }],
  ['node drain', { args: 'node drain s1' }],
  ['node drain *', { args: 'node drain s1' }],
  ['node remove *', { args: 'node remove s1 --yes' }],
  ['node remove * --disk *', { by: 'test/meta/control/nodes/modes.test.ts' }],
  ['node remove * --disk * --yes', { by: 'test/cli/settings/cluster.test.ts' }],
  ['security **', { by: 'test/long/security/securing.test.ts' }],
  ['token create', { by: 'test/long/install/install-server.test.ts' }],
  ['token create **', { by: 'test/main/enrollment/follow.slow.test.ts' }],
  ['archive **', { by: 'test/long/archive/commands.test.ts' }],
  ['alert **', { by: 'test/real/server-alerts.test.ts' }],
  ['master-key export **', { by: 'test/main/enrollment/follow.slow.test.ts' }],
  ['master-key **', { by: 'test/long/security/master-key.test.ts' }],
  ['cert install', { by: 'test/long/endpoint/endpoint-acme.test.ts' }],
  ['cert uninstall', { by: 'test/main/certs/install.test.ts' }],
  ['cert revoke **', { by: 'test/long/security/node-certificates.test.ts' }],
  ...['cert', 'user', 'grant'].map((name): Runbook => [`${name} **`, { by: 'test/long/security/securing.test.ts' }]),
  ...['key **', 'policy **', 'grant', 'whoami'].map(
    (pattern): Runbook => [pattern, { by: 'test/cli/access/access.test.ts' }],
  ),
  ['grant', { by: 'test/long/security/securing.test.ts' }],
  ['group **', { by: 'test/cli/access/access.test.ts' }],
  ['assume-role **', { by: 'test/real/temporary-keys.test.ts' }],
  ...['role', 'role **'].map((pattern): Runbook => [pattern, { by: 'test/real/web-identity.test.ts' }]),
  ...['apply', 'apply **'].map((pattern): Runbook => [pattern, { by: 'test/real/server-apply.test.ts' }]),
  ...['usage', 'usage **'].map((pattern): Runbook => [pattern, { by: 'test/long/s3/usage.test.ts' }]),
  ['storage --config **', { by: 'test/long/security/securing.test.ts' }],
  ...['s3', 's3 **'].map((pattern): Runbook => [pattern, { by: 'test/long/s3/gateway.test.ts' }]),
  ['address **', { by: 'test/long/endpoint/public-url.test.ts' }],
  ['watch', { by: 'test/cli/data/watch.test.ts' }],
  ['mb * --profile *', { by: 'test/long/replication/replication.test.ts' }],
  ['watch **', { by: 'test/cli/data/watch.test.ts' }],
  ...['bucket', 'bucket **', 'revert', 'revert **', 'share', 'share **'].map(
    (pattern): Runbook => [pattern, { by: 'test/cli/data/versions.test.ts' }],
  ),
  ...['replicator', 'replicator **', 'webhook **'].map(
    (pattern): Runbook => [pattern, { by: 'test/long/replication/webhooks.test.ts' }],
  ),
  ['profile **', { by: 'test/cli/shell/profiles.test.ts' }],
  ['status --profile *', { by: 'test/cli/shell/profiles.test.ts' }],
  ['completion **', { by: 'test/cli/shell/help.test.ts' }],
  ['help *', { by: 'test/cli/shell/help.test.ts' }],
  ['storage', { by: 'test/support/cluster.ts' }],
  ['rm', { by: 'test/real/store.test.ts' }],
  ['put * *', { by: 'test/real/traces.test.ts' }],
  ...['put', 'get', 'cp', 'mv', 'cat', 'ls', 'du', 'find', 'rm'].map(
    (name): Runbook => [`${name} **`, { by: 'test/cli/data/commands.test.ts' }],
  ),
  ['backup **', { by: 'test/real/backup.test.ts' }],
  ['restore', { by: 'test/real/backup.test.ts' }],
  ['restore **', { by: 'test/real/backup.test.ts' }],
  ['sync', { by: 'test/cli/data/sync.test.ts' }],
  ['sync *', { by: 'test/real/export-sync.test.ts' }],
  ['sync **', { by: 'test/cli/data/sync.test.ts' }],
  ['doctor --report *', { by: 'test/real/server-day-two.test.ts' }],
  ...['drill status', 'drill stop'].map(
    (pattern): Runbook => [pattern, { by: 'test/long/drills/live-servers.test.ts' }],
  ),
  ['drill', { by: 'test/long/drills/drill-times.test.ts' }],
  ['drill **', { by: 'test/long/drills/drill-times.test.ts' }],
  ['replication **', { by: 'test/long/replication/replication.test.ts' }],
  ['migrate', { by: 'test/long/migration/migrate.test.ts' }],
  ...['migrate users', 'migrate users **'].map(
    (pattern): Runbook => [pattern, { by: 'test/long/migration/migrate-users.test.ts' }],
  ),
  ...['plan', 'start', 'status', 'verify', 'finish', 'cancel'].flatMap((name) =>
    [`migrate ${name}`, `migrate ${name} **`].map(
      (pattern): Runbook => [pattern, { by: 'test/long/migration/migrate.test.ts' }],
    ),
  ),
  ['export --from **', { by: 'test/long/export/judges.test.ts' }],
  ...['export', 'export **'].map((pattern): Runbook => [pattern, { by: 'test/real/export.test.ts' }]),
  ...['rehearse', 'rehearse *'].map((pattern): Runbook => [pattern, { by: 'test/long/export/rehearsal.test.ts' }]),
  ['bench repair', { by: 'test/long/repair/bench-repair.test.ts' }],
  ...['env', 'env **'].map((pattern): Runbook => [pattern, { by: 'test/long/install/client-recipes.test.ts' }]),
  ['server', { by: 'test/real/server.test.ts' }],
  ['server **', { by: 'test/real/server.test.ts' }],
  ['up', { by: 'test/real/up.test.ts' }],
  ['console', { by: 'test/long/console/console.test.ts' }],
  ['console **', { by: 'test/long/console/console.test.ts' }],
  ['meta recover', { by: 'test/long/backups/recover.test.ts' }],
  ['meta recover **', { by: 'test/long/backups/recover.test.ts' }],
  ['meta', { by: 'test/long/metadata/members.test.ts' }],
  ['meta **', { by: 'test/long/metadata/members.test.ts' }],
  ['witness', { by: 'test/long/metadata/witness.test.ts' }],
  ['witness **', { by: 'test/long/metadata/witness.test.ts' }],
  ['up **', { by: 'test/real/up.test.ts' }],
  ['storage --health-command **', { by: 'test/long/disks/node-health.test.ts' }],
  ['storage --id **', { by: 'test/support/cluster.ts' }],
  ['storage inspect *', { by: 'test/real/storage-tools.test.ts' }],
  ['storage rebuild-index *', { by: 'test/real/storage-tools.test.ts' }],
]

function matches(pattern: string, command: string): boolean {
  const expression = pattern
    .split(' ')
    .map((word) => (word === '**' ? '.+' : word === '*' ? '\\S+' : word.replace(/[.$]/g, '\\$&')))
    .join(' ')
  return new RegExp(`^${expression}$`).test(command)
}

/** The first that fits; undefined: no test runs the command. */
export function runbookOf(command: string): Runbook | undefined {
  return runbooks.find(([pattern]) => matches(pattern, command))
}
