/** What `holdfast server` prints when the machine is ready. It names files, so that no secret reaches a log. */

import { shellWord } from '../../base/shell-word.ts'
import { plural } from '../../cli/format.ts'
import { defaultPorts, isLoopbackHost } from '../../model/address.ts'
import { storagePortOffset } from '../../model/enrollment/machines.ts'
import { copiesDefault } from '../../model/limits.ts'
import { flagsOf, sharedOptionsOf } from '../../server/start/client-options.ts'
import type { ProcessCounts } from '../../server/start/process-counts.ts'
import { type ClusterFile, clusterFilePath, type ClusterWitness } from '../local/cluster-file.ts'
import { typedCommand } from '../process/typed-command.ts'
import type { Layout } from './child-arguments.ts'

export const readyWords = 'holdfast is ready'

const witnessStates: Readonly<Record<ClusterWitness['state'], string>> = {
  member: 'is a meta member',
  joining: 'does not vote yet',
  spare: 'waits as a spare',
  lost: 'does not vote until it is replaced',
}

export interface ReadyFacts {
  readonly cluster: ClusterFile
  readonly counts: ProcessCounts
  /** How many replicas a new object gets, if known. */
  readonly replicas: number | undefined
  /** The token that this start has written. */
  readonly tokenFile: string | undefined
  /** `holdfast server --systemd` prints its own next steps. */
  readonly isSetup?: boolean
}

function joinLines({ settings, addresses }: Layout, { cluster, tokenFile }: ReadyFacts): string[] {
  const { dir, disks, single, saved } = settings
  if (single && isLoopbackHost(addresses.host)) return []
  const holdfast = typedCommand()
  const member = cluster.meta.find(({ pid }) => pid !== 0) ?? cluster.meta[0]
  const address = member?.address.replace(new RegExp(`:${defaultPorts.meta}$`), '') ?? addresses.host
  const flags = ['--join', address, '--token-file', tokenFile ?? 'token', '--data', dir, '--disk', ...disks]
  return [
    tokenFile === undefined
      ? `To add a machine, run "${holdfast} token create --dir ${shellWord(dir)} > token", copy that file there, and run:`
      : `To add a machine, copy ${tokenFile} there. It gives full control and lasts 24 hours. Then run:`,
    `  ${holdfast} server ${[...flags.map(shellWord), ...flagsOf(sharedOptionsOf(saved))].join(' ')}`,
  ]
}

function processLines({ addresses }: Layout, { cluster, counts: { gateway, storage } }: ReadyFacts): string[] {
  const first = addresses.port + storagePortOffset
  const processes =
    storage.count > 1 ? `processes on ports ${first} to ${first + storage.count - 1}` : `process on port ${first}`
  return [
    ...(cluster.s3 === undefined
      ? []
      : [`  gateway    ${gateway.isLimit ? 'up to ' : ''}${plural(gateway.count, 'worker')}: ${gateway.reason}`]),
    ...(storage.count === 0 ? [] : [`  storage    ${storage.count} ${processes}: ${storage.reason}`]),
  ]
}

function withOwn(publicUrl: string | undefined, own: string | undefined): string | undefined {
  return publicUrl ? `${publicUrl} (this machine: ${own})` : own
}

export function readyText(layout: Layout, facts: ReadyFacts): string {
  const { cluster, replicas = copiesDefault } = facts
  const { dir, disks } = layout.settings
  const { s3, security } = cluster
  if (cluster.witness !== undefined)
    return `${readyWords}: witness ${cluster.machine} ${witnessStates[cluster.witness.state]}, data in ${dir}`
  const head = `${readyWords}: machine ${cluster.machine} with ${plural(disks.length, 'disk')}, data in ${dir}`
  if (s3 === undefined) return [head, ...processLines(layout, facts)].join('\n')
  const hasKeys = s3.accessKeyId !== ''
  const rows = [
    ['S3', withOwn(cluster.public?.url, s3.endpoint)],
    ['console', withOwn(cluster.public?.consoleUrl, cluster.console)],
    ['CA', security?.ca],
    ['S3 key', hasKeys ? `under "s3" in ${clusterFilePath(dir)}` : undefined],
    ['admin key', hasKeys ? security?.adminKey : undefined],
    ['status', facts.isSetup ? 'sudo holdfast status' : `${typedCommand()} status --dir ${shellWord(dir)}`],
  ]
  const copies =
    replicas === 1 ? 'one copy of each object, so a failed disk loses data' : `${replicas} copies of each object`
  return [
    head,
    ...rows.flatMap(([name = '', value]) => (value === undefined ? [] : `  ${name.padEnd(11)}${value}`)),
    ...processLines(layout, facts),
    ...(replicas < copiesDefault
      ? [`The cluster stores ${copies}. It rises to ${copiesDefault} as disks are added.`]
      : []),
    ...(facts.isSetup ? [] : joinLines(layout, facts)),
  ].join('\n')
}
