/** The security settings of all nodes as the leader knows them, and the health codes that follow from them. */

import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import { isBeyondLoopback } from '../../model/address.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { NodeId } from '../../model/ids.ts'
import { type SecurityMode, securityModes } from '../../model/access/security.ts'
import { shortList } from '../../model/short-list.ts'
import type { AnonymousCaller } from '../access/anonymous-callers.ts'
import type { Leadership } from '../control/leadership.ts'

/** An anonymous caller that has been silent this long no longer counts as active. */
const activeCallerMs = 60_000
/** Well above the delay of a report. */
const skewMs = 30_000

export interface MetaReport {
  readonly mode: string
  readonly configured: string
  readonly certificateExpiresMs: number
  /** Absent or empty for a node of an older release. */
  readonly certificates?: readonly CertificateValidity[]
  readonly anonymous: readonly AnonymousCaller[]
  /** How far its wall clock is ahead of the leader's. */
  readonly aheadMs: number
}

export interface NodeOverview {
  readonly role: 'meta' | 'storage'
  readonly node: NodeId
  /** Undefined if the leader does not hear from the node. */
  readonly mode: SecurityMode | undefined
  /** 0 without a certificate. */
  readonly certificateExpiresMs: number
  /** Absent or empty for a node of an older release. */
  readonly certificates?: readonly CertificateValidity[]
  /** Other machines can reach its port. */
  readonly isExposed: boolean
  readonly aheadMs: number
}

export interface Overview {
  /** The leader's mode. */
  readonly mode: string
  readonly recorded: boolean
  /** The leader's wall clock. All other times are by this clock. */
  readonly nowMs: number
  readonly nodes: readonly NodeOverview[]
  /** The meta nodes whose options ask for `required`. As leaders they record it. */
  readonly configuredRequired: readonly NodeId[]
  /** Of all meta nodes, the latest caller first. */
  readonly anonymous: readonly AnonymousCaller[]
}

interface Member {
  readonly id: NodeId
  readonly isExposed: boolean
  readonly report: MetaReport | undefined
}

export function overviewOf(
  leader: Pick<Overview, 'mode' | 'recorded' | 'nowMs'>,
  members: readonly Member[],
  storage: readonly NodeOverview[],
): Overview {
  const meta = members.map(({ id, isExposed, report }): NodeOverview => {
    const { certificateExpiresMs = 0, certificates = [], aheadMs = 0 } = report ?? {}
    return {
      role: 'meta',
      node: id,
      mode: modeOf(report?.mode),
      certificateExpiresMs,
      certificates,
      isExposed,
      aheadMs,
    }
  })
  const configuredRequired = members.filter(({ report }) => report?.configured === 'required').map(({ id }) => id)
  const anonymous = mergeCallers(members.flatMap(({ report }) => report ?? []))
  return { ...leader, nodes: [...meta, ...storage], configuredRequired, anonymous }
}

/** The storage nodes that are not removed. */
export function storageNodes(leader: Leadership | undefined, nowMs: number): NodeOverview[] {
  if (leader === undefined) return []
  const nodes = [...leader.topology.nodes.values()].filter(({ record }) => record.mode !== 'decommissioned')
  return nodes
    .map(({ id, record }): NodeOverview => {
      const told = leader.sessions.of(id)?.security
      // A node of an older release reports no mode.
      const mode = told === undefined ? undefined : modeOf(told.mode || 'off')
      const { certificateExpiresMs = 0, certificates = [], wallMs = 0 } = told ?? {}
      const heardMs = nowMs - (leader.context.nowMs() - (told?.heardMs ?? 0))
      const aheadMs = wallMs === 0 ? 0 : wallMs - heardMs
      const isExposed = record.addresses.some(isBeyondLoopback)
      return { role: 'storage', node: id, mode, certificateExpiresMs, certificates, isExposed, aheadMs }
    })
    .sort((a, b) => (a.node < b.node ? -1 : 1))
}

function modeOf(text: string | undefined): SecurityMode | undefined {
  return securityModes.find((mode) => mode === text)
}

function mergeCallers(reports: readonly MetaReport[]): AnonymousCaller[] {
  const hosts = new Map<string, AnonymousCaller>()
  for (const { anonymous, aheadMs } of reports) {
    for (const { host, calls, lastMs } of anonymous) {
      const known = hosts.get(host) ?? { calls: 0, lastMs: 0 }
      hosts.set(host, { host, calls: known.calls + calls, lastMs: Math.max(known.lastMs, lastMs - aheadMs) })
    }
  }
  return [...hosts.values()].sort((a, b) => b.lastMs - a.lastMs)
}

/** The hosts that called without credentials within `activeCallerMs`. */
export function activeCallers({ anonymous, nowMs }: Overview): string[] {
  return anonymous.filter(({ lastMs }) => nowMs - lastMs < activeCallerMs).map(({ host }) => host)
}

export function namesOf(nodes: readonly NodeOverview[]): string {
  return shortList(nodes.map(({ role, node }) => `${role} ${node}`))
}

/** Findings that leave the verdict alone, because open clusters are valid and their scripts read it. */
export function securityNotices(
  overview: Overview,
  exposedGateways: readonly string[] = [],
  untrustedProxies: readonly string[] = [],
): HealthFinding[] {
  const { nodes } = overview
  const notices: HealthFinding[] = []
  const open = nodes.filter(({ mode, isExposed }) => mode === 'off' && isExposed)
  if (open.length > 0) {
    const summary = `security is off on ${namesOf(open)}: anyone who reaches their ports can read and delete all data`
    notices.push({ code: 'INSECURE', severity: 'notice', summary })
  }
  if (!overview.recorded && nodes.some(({ mode }) => mode === 'permissive')) {
    const hosts = activeCallers(overview)
    const seen = hosts.length === 0 ? 'none came' : `they came from ${shortList(hosts)}`
    const summary = `calls without credentials are still allowed, and in the last minute ${seen}`
    notices.push({ code: 'SECURITY_PERMISSIVE', severity: 'notice', summary })
  }
  if (overview.mode !== 'off' && exposedGateways.length > 0) {
    const summary = `gateway ${shortList(exposedGateways)} serves plain HTTP to other machines: anyone on the path can read the objects`
    notices.push({ code: 'GATEWAY_PLAIN_HTTP', severity: 'notice', summary })
  }
  if (untrustedProxies.length > 0) {
    const summary = `${shortList(untrustedProxies)} forwards S3 requests, but is no trusted proxy: policies see its address and transport instead of the client's`
    notices.push({ code: 'PROXY_UNTRUSTED', severity: 'notice', summary })
  }
  // Only certificates and keys need the clocks to agree.
  const skewed = overview.mode === 'off' ? [] : nodes.filter(({ aheadMs }) => Math.abs(aheadMs) > skewMs)
  if (skewed.length > 0) {
    const clocks = skewed.map(({ role, node, aheadMs }) => {
      return `${role} ${node} is ${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'} the leader`
    })
    notices.push({ code: 'CLOCK_SKEW', severity: 'notice', summary: `the clock of ${shortList(clocks, ', ', 3)}` })
  }
  return notices
}
