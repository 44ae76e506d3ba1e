/** The endpoint's part of the cluster status. */

import { machineLines } from '../../core/endpoint/verdict.ts'
import { readEndpoint, serversAmong } from '../../core/meta/endpoint/execute.ts'
import { gatewaysRecord } from '../../core/meta/schema/gateway-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { defaultPorts } from '../../model/address.ts'
import {
  noEndpoint,
  publicUrls,
  setCommand,
  settingOf,
  webPortOffsets,
  type WebPorts,
} from '../../model/endpoint/setting.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaPoints } from '../state/queries.ts'
import { activeEndpoint, type EndpointSources } from './stored.ts'

/** Those of the first server whose gateway is registered. */
function portsOf(points: MetaPoints): WebPorts {
  const { gateways = [] } = points.records.get(keys.gateways(), gatewaysRecord) ?? {}
  const urls = new Map(gateways.map(({ id, address }) => [id, address]))
  const servers = serversAmong(points.machines())
  const { port = defaultPorts.meta, gatewayId = '' } =
    servers.find((one) => urls.has(one.gatewayId ?? '')) ?? servers[0] ?? {}
  const [, scheme, s3Port = port + webPortOffsets.s3] = /^(https?):.*:(\d+)$/.exec(urls.get(gatewayId) ?? '') ?? []
  return { s3Tls: scheme !== 'http', s3Port: Number(s3Port), consolePort: port + webPortOffsets.console }
}

/** Undefined without a setting or a flag. */
export function endpointStatus(sources: EndpointSources): holdfast.v1.EndpointStatus.$Properties | undefined {
  const { points } = sources.machine
  if (points === undefined || sources.machine.cluster() === undefined) return undefined
  const stored = readEndpoint(points.records)?.setting
  const reports = sources.endpointReports?.list() ?? []
  if (stored === undefined && reports.length === 0) return undefined
  const active = activeEndpoint(sources)
  const [, flags = noEndpoint] = reports.find(([, { url, consoleUrl }]) => url !== '' || consoleUrl !== '') ?? []
  const held = sources.endpointReports?.holders.status(active?.address ?? '')
  return {
    setting: settingOf(stored),
    ...publicUrls(active ?? noEndpoint, flags, portsOf(points)),
    isSuspended: stored !== undefined && active === undefined,
    ...(held && { holders: held.holders, standbys: held.standbys, isSettling: held.isSettling }),
    warnings: [...machineLines(reports, ({ warnings }) => warnings), ...(held?.warnings ?? [])],
  }
}

export function addressFindings(sources: EndpointSources): HealthFinding[] {
  return sources.endpointReports?.holders.status(activeEndpoint(sources)?.address ?? '').findings ?? []
}

export function endpointNotices(sources: EndpointSources): HealthFinding[] {
  const record = sources.machine.points && readEndpoint(sources.machine.points.records)
  if (record === undefined || activeEndpoint(sources) !== undefined) return []
  const advice = `if the original no longer runs, run "${setCommand(record.setting)}"`
  const summary = `this restored cluster does not use the original's address: ${advice}`
  return [{ code: 'ADDRESS_SUSPENDED', severity: 'notice', summary }]
}
