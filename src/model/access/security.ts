/** The security modes, and the identities of nodes and users (docs/SECURITY.md). */

import type { NodeId } from '../ids.ts'

/**
 * `off`: plain text, and every caller may do everything. `permissive`: TLS and plain text on one port, and credentials
 * are checked when they are given. `required`: TLS only, and every call is authenticated and authorized.
 */
export const securityModes = ['off', 'permissive', 'required'] as const
export type SecurityMode = (typeof securityModes)[number]

/** The cluster version that adds users, keys, policies and the recorded security mode. */
export const securityVersion = 3

export const nodeRoles = ['meta', 'storage', 'gateway'] as const
export type NodeRole = (typeof nodeRoles)[number]

/** The meta node of a witness machine has the role `witness` in its certificate. That lets it vote, and nothing else. */
export const certificateRoles = [...nodeRoles, 'witness'] as const
export type CertificateRole = (typeof certificateRoles)[number]

/** The role under which the cluster records the node's id and its revocations. */
export function nodeRoleOf(role: CertificateRole): NodeRole {
  return role === 'witness' ? 'meta' : role
}

/** What a verified certificate says about a node. Its URI SAN is `spiffe://CLUSTER/ROLE/NODE`. */
export interface NodeIdentity {
  /** The name that `cert init` gave the cluster. It is not the cluster id, which does not exist yet at that time. */
  readonly cluster: string
  readonly role: CertificateRole
  readonly node: NodeId
  /** The certificate's validity period, in milliseconds since 1970 UTC. */
  readonly notBeforeMs: number
  readonly notAfterMs: number
  /** Only in a backdated certificate. A revocation is compared with it instead of `notBeforeMs`. */
  readonly issuedMs?: number
}

/** An access key. One key works for the SDK, the command line, the console and S3. */
export interface Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Only a temporary key has one. */
  readonly sessionToken?: string
}

/** The gRPC metadata that carries an access key. A client sends it only over TLS, and only to meta nodes. */
export const accessKeyHeader = 'holdfast-access-key'
export const secretKeyHeader = 'holdfast-secret-key'
export const sessionTokenHeader = 'holdfast-session-token'

/** It has a space, so no value that is sent as it is starts with it. */
const encodedMark = 'utf-8 '

/** gRPC metadata holds only ASCII, so any other id or secret is percent-encoded. */
export function encodeKeyHeader(text: string): string {
  return /^[!-~]*$/.test(text) ? text : encodedMark + encodeURIComponent(text.toWellFormed())
}

export function decodeKeyHeader(value: string): string {
  try {
    return value.startsWith(encodedMark) ? decodeURIComponent(value.slice(encodedMark.length)) : value
  } catch {
    return value
  }
}

/** The connection of the browser for which a console calls. */
export interface RelayedClient {
  readonly sourceIp: string
  readonly isTls: boolean
  readonly tlsVersion?: string | undefined
}

/** The gRPC metadata that carries a `RelayedClient`: `ADDRESS plain`, `ADDRESS tls` or `ADDRESS tls VERSION`. */
export const relayedHeader = 'holdfast-relayed-for'

export function formatRelayed({ sourceIp, isTls, tlsVersion = '' }: RelayedClient): string {
  return `${sourceIp.replaceAll(/[^!-~]/g, '') || 'unknown'} ${isTls ? 'tls' : 'plain'} ${tlsVersion}`.trim()
}

export function parseRelayed(header: unknown): RelayedClient | undefined {
  if (typeof header !== 'string') return undefined
  const [sourceIp = '', transport, tlsVersion] = header.slice(0, 128).split(' ')
  return { sourceIp, isTls: transport === 'tls', tlsVersion }
}

/** `1.2` for `TLSv1.2`, as OpenSSL and proxies name a protocol. */
export function tlsVersionOf(protocol: string | null | undefined): string | undefined {
  return /^(?:TLSv)?(1(?:\.\d)?)$/.exec(protocol ?? '')?.[1]
}
