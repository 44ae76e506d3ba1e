/** Builds a node's configuration from parsed values and checks rules between options. Errors name a value's source. */

import { defaultPorts, portOf, withDefaultPort } from '../model/address.ts'
import { isMachineName, machineNameRule } from '../model/disks/machine.ts'
import { isNodeId } from '../model/ids.ts'
import { quote } from '../model/names.ts'
import type { MetaConfig, PeerAddress, RaftTimes, ScrubConfig, StorageConfig } from './types.ts'
import { choiceOf, type ConfigValues, listOf, numberOf, switchOf, textOf, invalidValue } from './values.ts'

/** `text` as `host:port`. Throws USAGE. */
function addressOf(values: ConfigValues, name: string, text: string, defaultPort: number): string {
  const address = withDefaultPort(text, defaultPort)
  if ((portOf(address) ?? Number.NaN) <= 64_535) return address
  const ipv6 = text.split(':').length > 2 ? ': write an IPv6 address in brackets, as in [::1]:7400' : ''
  throw invalidValue(values, name, `${quote(text)} is not host:port with a port up to 64535${ipv6}`)
}

function checkId(values: ConfigValues, name: string, id = textOf(values, name)): string {
  if (isNodeId(id)) return id
  const rule = 'use a-z, 0-9, ".", "_" and "-", at most 63'
  throw invalidValue(values, name, `${quote(id)} is not a node name: ${rule}`)
}

/** Case is ignored, as in host names. Otherwise one machine could count as two. */
function machineOf(values: ConfigValues): string | undefined {
  if (values.byName['machine'] === undefined) return undefined
  const name = textOf(values, 'machine')
  if (isMachineName(name.toLowerCase())) return name.toLowerCase()
  throw invalidValue(values, 'machine', `${quote(name)} is not a machine name: ${machineNameRule}`)
}

function isWildcard(address: string): boolean {
  return /^(0\.0\.0\.0|\[::\]):/.test(address)
}

function advertised(values: ConfigValues, listen: string): readonly string[] {
  if (values.byName['advertise'] !== undefined) {
    const port = portOf(listen) ?? 0
    const addresses = listOf(values, 'advertise').map((address) => addressOf(values, 'advertise', address, port))
    const wildcard = addresses.find(isWildcard)
    if (wildcard === undefined) return addresses
    throw invalidValue(
      values,
      'advertise',
      `${wildcard} is a wildcard address: give an address at which others can reach this node`,
    )
  }
  if (isWildcard(listen)) {
    throw invalidValue(
      values,
      'advertise',
      `the listen address ${listen} is a wildcard: give the host:port at which others can reach this node`,
    )
  }
  return [listen]
}

/** The listen and advertised addresses. Throws USAGE. */
export function nodeAddresses(
  values: ConfigValues,
  defaultPort: number = defaultPorts.meta,
): { listen: string; advertise: readonly string[] } {
  const listen = addressOf(values, 'listen', textOf(values, 'listen'), defaultPort)
  return { listen, advertise: advertised(values, listen) }
}

function peerOf(values: ConfigValues, text: string): PeerAddress {
  const at = text.indexOf('=')
  if (at < 1) throw invalidValue(values, 'peers', `${quote(text)} is not id=host:port`)
  const address = addressOf(values, 'peers', text.slice(at + 1), defaultPorts.meta)
  return { id: checkId(values, 'peers', text.slice(0, at)), address }
}

function raftTimes(values: ConfigValues): RaftTimes {
  const heartbeatTicks = numberOf(values, 'raft-heartbeat-ticks')
  const electionTicks = numberOf(values, 'raft-election-ticks')
  if (electionTicks <= heartbeatTicks) {
    throw invalidValue(
      values,
      'raft-election-ticks',
      `the election timeout (${electionTicks} ticks) must exceed the heartbeat interval (${heartbeatTicks} ticks)`,
    )
  }
  return {
    tickMs: numberOf(values, 'raft-tick'),
    heartbeatTicks,
    electionTicks,
    electionSpreadTicks: numberOf(values, 'raft-election-spread'),
    leaseReads: switchOf(values, 'raft-lease-reads'),
  }
}

/** Checked configuration of a meta node or a witness. Throws USAGE. */
export function metaConfig(values: ConfigValues, witness = false): MetaConfig {
  const id = checkId(values, 'id')
  const place = nodeAddresses(values)
  const peers = listOf(values, 'peers').map((peer) => peerOf(values, peer))
  if (new Set(peers.map((peer) => peer.id)).size !== peers.length)
    throw invalidValue(values, 'peers', 'a node is named twice')
  if (!peers.some((peer) => peer.id === id))
    throw invalidValue(values, 'peers', `this node, ${id}, is not in the list: name every meta node`)
  const raft = raftTimes(values)
  const suspectMs = numberOf(values, 'suspect-after')
  const downMs = numberOf(values, 'down-after')
  if (downMs <= suspectMs) throw invalidValue(values, 'down-after', 'must be longer than suspect-after')
  return {
    id,
    ...place,
    dataDir: textOf(values, 'data'),
    machine: machineOf(values),
    zone: values.byName['zone'] === undefined ? undefined : checkId(values, 'zone'),
    peers,
    witness,
    reserveBytes: numberOf(values, 'reserve'),
    raft,
    repair: {
      waitDegradedMs: numberOf(values, 'repair-wait-degraded'),
      waitAtRiskMs: numberOf(values, 'repair-wait-at-risk'),
      stopGraceMs: numberOf(values, 'stop-grace'),
      copiesMax: numberOf(values, 'repair-copies-max'),
      copiesPerNode: numberOf(values, 'repair-copies-per-node'),
      stormMs: numberOf(values, 'repair-storm-hold'),
    },
    placement: {
      minCopies: numberOf(values, 'min-copies'),
      minZones: numberOf(values, 'min-zones'),
      scatterWidth: numberOf(values, 'scatter-width'),
    },
    health: {
      heartbeatMs: numberOf(values, 'heartbeat'),
      suspectMs,
      downMs,
      refusalsDown: numberOf(values, 'down-after-refusals'),
    },
    spaceWarningBytes: numberOf(values, 'space-warning'),
    gcGraceMs: numberOf(values, 'gc-grace'),
    gcGraceYields: values.places['gc-grace'] === undefined,
    lifecycleDayMs: numberOf(values, 'lifecycle-day'),
  }
}

/** About 7 MB/s, which a busy spinning disk can spare. */
const scrubbedPerWeek = 4e12

function scrubConfig(values: ConfigValues): ScrubConfig {
  const on = switchOf(values, 'scrub')
  const periodMs = numberOf(values, 'scrub-period')
  const rateMin = numberOf(values, 'scrub-rate-min')
  const rateMax = numberOf(values, 'scrub-rate-max')
  if (rateMin > rateMax) throw invalidValue(values, 'scrub-rate-min', 'must not exceed scrub-rate-max')
  const scaled = values.places['scrub-period'] === undefined ? { periodBytes: scrubbedPerWeek } : {}
  return { on, periodMs, rateMin, rateMax, ...scaled }
}

/** Checked configuration of a storage node. Throws USAGE. */
export function storageConfig(values: ConfigValues): StorageConfig {
  const diskSuspectMs = numberOf(values, 'disk-suspect-after')
  const diskFailMs = numberOf(values, 'disk-fail-after')
  if (diskFailMs <= diskSuspectMs)
    throw invalidValue(values, 'disk-fail-after', 'must be longer than disk-suspect-after')
  const disks = listOf(values, 'disk')
  if (new Set(disks).size !== disks.length) throw invalidValue(values, 'disk', 'a directory is named twice')
  return {
    id: checkId(values, 'id'),
    ...nodeAddresses(values, defaultPorts.storage),
    disks,
    acceptsEmpty: choiceOf(values, 'empty-disk', ['accept', 'refuse']),
    zone: checkId(values, 'zone'),
    machine: machineOf(values),
    meta: listOf(values, 'meta').map((address) => addressOf(values, 'meta', address, defaultPorts.meta)),
    extentBytes: numberOf(values, 'extent-size'),
    hasLowPreallocation: choiceOf(values, 'preallocation', ['low', 'normal']),
    reserveBytes: numberOf(values, 'reserve'),
    compaction: {
      liveRatio: numberOf(values, 'compact-below') / 100,
      bytesPerSecond: numberOf(values, 'compact-rate'),
      idleMs: numberOf(values, 'compact-idle'),
    },
    scrub: scrubConfig(values),
    metaSilenceMs: numberOf(values, 'meta-silence'),
    heartbeatMs: numberOf(values, 'heartbeat'),
    healthCommand: values.byName['health-command'] === undefined ? undefined : textOf(values, 'health-command'),
    healthIntervalMs: numberOf(values, 'health-interval'),
    systemRoot: textOf(values, 'system-root'),
    diskProbeMs: numberOf(values, 'disk-probe'),
    diskSuspectMs,
    diskFailMs,
  }
}
