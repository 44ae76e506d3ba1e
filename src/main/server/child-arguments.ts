/** The command lines of the nodes and services of a machine. */

import { join } from 'node:path'
import { environmentName, s3EndpointVariable } from '../../config/environment.ts'
import type { NodeRole } from '../../model/access/security.ts'
import { addressOf, isLoopbackHost } from '../../model/address.ts'
import { type Assignment, memberAddresses, storagePortOffset } from '../../model/enrollment/machines.ts'
import type { Count } from '../../server/start/process-counts.ts'
import { type NodeFiles, nodeFiles } from '../certs/directory.ts'
import { securityFiles } from '../local/security-files.ts'
import { type Addresses, isWildcard } from './addresses.ts'
import type { ServerSettings } from './settings.ts'
import { noDisks } from '../../model/disks/changes.ts'

export interface Layout {
  /** Its disks can change while the machine runs. */
  settings: ServerSettings
  readonly addresses: Addresses
}

export function metaDirectory(dir: string): string {
  return join(dir, 'meta')
}

export function certificateOf({ dir }: ServerSettings, role: NodeRole, id: string): NodeFiles {
  return nodeFiles(securityFiles(dir).certificates, role, id)
}

export function s3Endpoint({ settings, addresses }: Layout, host: string = addresses.webHost): string {
  return `${settings.s3Tls ? 'https' : 'http'}://${addressOf(host, addresses.s3Port)}`
}

export function consoleUrl({ addresses }: Layout): string {
  return `https://${addressOf(addresses.webHost, addresses.consolePort)}/`
}

export function storagePort({ port, storageIds }: Assignment, id: string): number {
  return port + storagePortOffset + storageIds.indexOf(id)
}

/** `undefined` leaves a flag out. */
function words(command: string, flags: Readonly<Record<string, string | number | undefined>>): string[] {
  const given = Object.entries(flags).filter(([, value]) => value !== undefined)
  return [command, ...given.flatMap(([name, value]) => [`--${name}`, String(value)])]
}

function tokenFlags({ metricsTokenFile }: ServerSettings): Record<string, string> {
  return metricsTokenFile === undefined ? {} : { 'metrics-token-file': metricsTokenFile }
}

function nodeFlags({ settings, addresses }: Layout, role: NodeRole, id: string, port: number): Record<string, string> {
  const { ca, cert, key } = certificateOf(settings, role, id)
  const place = { listen: addressOf(addresses.nodeListen, port), advertise: addressOf(addresses.host, port) }
  // A single process keeps its nodes on loopback, which no Prometheus outside its container could scrape.
  const isScraped = settings.metricsTokenFile !== undefined && isWildcard(addresses.webListen)
  const metrics = { ...tokenFlags(settings), ...(isScraped && { 'admin-host': addresses.webListen }) }
  return { id, ...place, ...metrics, security: 'required', 'tls-ca': ca, 'tls-cert': cert, 'tls-key': key }
}

export function metaArguments(
  layout: Layout,
  id: string,
  { name, role, zone, members }: Pick<Assignment, 'name' | 'members'> & Partial<Pick<Assignment, 'role' | 'zone'>>,
): string[] {
  const { dir } = layout.settings
  const { host, port } = layout.addresses
  const own = { id, address: addressOf(host, port) }
  // A member that this one replaces may still be listed at the same address.
  const peers = [...members.filter((peer) => peer.id !== id && peer.address !== own.address), own]
  return words(role === 'witness' ? 'witness' : 'meta', {
    ...nodeFlags(layout, 'meta', id, port),
    machine: name,
    zone,
    data: metaDirectory(dir),
    peers: peers.map((peer) => `${peer.id}=${peer.address}`).join(','),
    ...(role !== 'witness' && { 'master-key-file': securityFiles(dir).masterKey, 'store-master-key': 'on' }),
  })
}

interface StorageStart {
  readonly id: string
  readonly port: number
  readonly disks: readonly string[]
  /** Those that have held data. The node waits for one that is absent. */
  readonly known: readonly string[]
  readonly acceptsEmpty: boolean
}

export function storageArguments(
  layout: Layout,
  assignment: Assignment,
  { id, port, disks, known, acceptsEmpty }: StorageStart,
): string[] {
  return words('storage', {
    ...nodeFlags(layout, 'storage', id, port),
    machine: assignment.name,
    zone: assignment.zone,
    disk: disks.join(',') || noDisks,
    'known-disk': known.join(',') || undefined,
    'known-cluster': assignment.clusterId,
    meta: memberAddresses(assignment).join(','),
    'empty-disk': acceptsEmpty ? 'accept' : undefined,
    // A single process often shares its filesystem with other programs.
    preallocation: layout.settings.single ? process.env[environmentName('preallocation')] || 'low' : undefined,
  })
}

function clientFlags({ settings }: Layout, assignment: Assignment, id: string): Record<string, string> {
  const { ca, cert, key } = certificateOf(settings, 'gateway', id)
  return { id, meta: memberAddresses(assignment).join(','), ca, cert, 'cert-key': key }
}

function httpsFlags({ settings }: Layout, id: string): Record<string, string> {
  const { cert, key } = settings.certificate ?? certificateOf(settings, 'gateway', id)
  const installed = { 'sni-cert': securityFiles(settings.dir).installedCertificate }
  return { 'tls-cert': cert, 'tls-key': key, ...(settings.certificate === undefined && installed) }
}

export function gatewayArguments(
  layout: Layout,
  assignment: Assignment,
  id: string,
  disks: readonly string[] = [],
  workers: Omit<Count, 'reason'> = { count: 1 },
): string[] {
  const { settings, addresses } = layout
  const flags = words('s3', {
    ...clientFlags(layout, assignment, id),
    ...(settings.s3Tls && { ...httpsFlags(layout, id), ...tokenFlags(settings) }),
    listen: addressOf(addresses.webListen, addresses.s3Port),
    machine: assignment.name,
    zone: assignment.zone,
    'local-disk': disks.join(',') || undefined,
    workers: workers.count,
    'initial-workers': workers.isLimit ? 1 : undefined,
    // The supervisor kills a child after ten seconds, and Docker the whole container.
    drain: '5s',
    config: settings.s3Config,
    'server-dir': settings.dir,
  })
  return settings.s3Tls ? flags : [...flags, '--allow-plain-text']
}

export function consoleArguments(layout: Layout, assignment: Assignment, id: string): string[] {
  const { settings, addresses } = layout
  // A container does not know the name at which it is reached. With the wildcard, links get the browser's.
  const linkHost = isLoopbackHost(addresses.webHost) ? addresses.webListen : addresses.webHost
  const { ca, cert, key } = certificateOf(settings, 'gateway', id)
  return words('console', {
    meta: memberAddresses(assignment).join(','),
    ca,
    'gateway-cert': cert,
    'gateway-cert-key': key,
    ...httpsFlags(layout, id),
    listen: addresses.webListen,
    port: addresses.consolePort,
    'server-dir': settings.dir,
    's3-endpoint': process.env[s3EndpointVariable] || s3Endpoint(layout, linkHost),
    ...settings.oidc?.flags,
  })
}

/** The fixed id lets a new replicator take the leases of a dead one at once. */
export function replicatorArguments(layout: Layout, assignment: Assignment, id: string): string[] {
  return words('replicator', clientFlags(layout, assignment, id))
}

/** `id` is that of the machine's meta node, whose certificate may read the metadata and every chunk. */
export function archiverArguments(
  { settings }: Layout,
  assignment: Assignment,
  id: string,
  directory: string,
): string[] {
  const { ca, cert, key } = certificateOf(settings, 'meta', id)
  const client = { id, meta: memberAddresses(assignment).join(','), ca, cert, 'cert-key': key }
  return words('replicator', {
    ...client,
    'archive-dir': directory,
    'server-dir': settings.dir,
    'master-key-file': securityFiles(settings.dir).masterKey,
  })
}
