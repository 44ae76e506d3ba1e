/** Finds advice that a user of `holdfast server` can meet but cannot follow, because it is for separate processes. */

import type { SourceFile } from '../../../tools/tidy/source.ts'
import type { Mention } from './mentions.ts'
import type { Parser } from './parser.ts'

/** The server itself, and what answers its join. A flag that is named alone there must be one of `server`. */
const ofServer = /^src\/(server|main\/server|(meta|drivers)\/enrollment|core\/meta\/machines)\//
/** Its nodes, and the health findings. They may also name the flags of client commands. */
const ofNodes = /^src\/(meta|storage|core|model|drivers\/tls|main\/node)\//
const separateCommands = ['meta', 'storage', 's3', 'restore']
/** Clients have these too. */
const clientFlags = ['--yes', '--ca', '--replicas']

/** What is no advice to a user of `server`, by file. */
const exempt: Readonly<Record<string, readonly string[]>> = {
  // The server gives its children these options, and chooses their ids.
  'src/main/server/child-arguments.ts': ['--allow-plain-text'],
  'src/main/node/node-security.ts': ['--security', 'cert issue'],
  'src/meta/rpc/admin/security-calls.ts': ['--security'],
  'src/meta/security/node-guard.ts': ['--tls-ca', '--id'],
  'src/meta/control/gateways/gateways.ts': ['--id'],
  'src/model/access/security-codes.ts': ['--trusted-proxy', '--allow-plain-text'],
  // It checks the owner of each directory before a node opens it.
  'src/meta/peers/formation.ts': ['--peers', 'meta add'],
  'src/meta/control/nodes/registrations.ts': ['--meta'],
  'src/storage/engine/recovery/identity-file.ts': ['--id'],
  // Only `holdfast restore` gets this form of the message.
  'src/server/restore/restore-node.ts': ['--from-disk'],
  // These answer `holdfast disk`, which has the flags.
  'src/server/disks/check-path.ts': ['--shared-filesystem', '--with'],
  // It answers `holdfast upgrade --use`.
  'src/main/server/releases/choose.ts': ['--dir'],
  // It completes the commands of clients.
  'src/main/server/steps/start-command.ts': ['--dir'],
  // It builds a `holdfast address set`.
  'src/model/endpoint/setting.ts': ['--trusted-proxy'],
  // It does not manage these members.
  'src/meta/control/members/member-control.ts': ['meta add'],
  'src/meta/peers/admission.ts': ['cert issue'],
  // These name a limit that the operator has set, or the option of a client.
  'src/core/erasure/tolerance.ts': ['--scatter-width'],
  'src/meta/control/erasure/readiness.ts': ['--scatter-width'],
  'src/meta/control/placement/write-capacity.ts': ['--min-copies', '--min-zones'],
  'src/meta/control/members/machine-removal.ts': ['--min-zones'],
  'src/meta/control/members/machine-maintenance.ts': ['--min-zones'],
  'src/meta/rpc/data/commit-zones.ts': ['--min-zones'],
  'src/model/health-codes.ts': ['--health-command', '--meta'],
}

/** A message may name such a flag or command if it also says what to do with `holdfast server`. */
export function separateOnly(parser: Parser, { path, text }: SourceFile, { words, kind, place }: Mention): boolean {
  if (!(ofServer.test(path) || ofNodes.test(path)) || path.endsWith('/node-commands.ts')) return false
  const name = words.slice(0, 2).join(' ')
  const line = text.split('\n')[Number(place.split(':').at(-1)) - 1] ?? ''
  if (exempt[path]?.includes(name) === true || (ofNodes.test(path) && line.includes('holdfast server'))) return false
  if (kind !== 'flag') return name === 'cert issue' || name === 'meta add'
  // The flag is part of a whole command, which the parser judges.
  if (new RegExp(`(holdfast|typedCommand\\(\\)\\}) [^"\`,]*${name}`).test(line)) return false
  const isFlagOf = (command: string): boolean => parser.problemOf({ words, kind }, command) === undefined
  if (isFlagOf('server')) return false
  return ofServer.test(path) || (!clientFlags.includes(name) && separateCommands.some(isFlagOf))
}
