/**
 * Stand-ins for X.509 and TLS, so that the real enrollment runs. A key or certificate is a line of JSON with a checksum.
 * Nodes do not present their certificates.
 */

import { equalBytes, fromUtf8, toHex, utf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { Authority, EnrollmentDriver } from '../../ports/security/enrollment.ts'
import type { Certificate, EnrollmentEnv, MachineKey, SecurityDirectory } from '../../server/enrollment/ports.ts'
import { enrollmentMethods } from '../../wire/methods.ts'
import type { SimProcess } from '../world/clock.ts'
import type { SimDirectory } from '../world/directories.ts'
import { fnv } from '../world/seed.ts'
import type { RecoveryContext } from './context.ts'

type Fields = Pick<Certificate, 'role' | 'hosts' | 'notBeforeMs' | 'notAfterMs'> & { readonly key: string }

function hashOf(text: string): string {
  return fnv(text).toString(16).padStart(64, '0')
}

function pemOf(content: Fields | string): string {
  const json = JSON.stringify(content)
  return `${hashOf(json)}${json}\n`
}

function contentOf(pem: string): Fields | string | undefined {
  const json = pem.slice(64, -1)
  return pem === `${hashOf(json)}${json}\n` ? (JSON.parse(json) as Fields | string) : undefined
}

function keyOf(name: string): MachineKey {
  return { pem: pemOf(name), publicKey: utf8(name), sign: (challenge) => challenge }
}

function parseCertificates(text: string): Certificate[] {
  return text.split(/(?<=\n)/).flatMap((pem) => {
    const fields = contentOf(pem)
    if (typeof fields !== 'object') return []
    return [
      {
        issuedMs: fields.notBeforeMs,
        ...fields,
        names: (host) => fields.hosts.includes(host),
        pem,
        hash: hashOf(pem),
        publicKey: utf8(fields.key),
        isSignedBy: () => true,
      },
    ]
  })
}

const lasting = { hosts: [], key: 'ca', notBeforeMs: 0, notAfterMs: 2 ** 45 }
export const authority: Authority = { cert: pemOf({ ...lasting, role: undefined }), key: pemOf('ca') }

export const enrollmentDriver: EnrollmentDriver = {
  checkAuthority: (given) => given,
  hashOf,
  isHost: () => true,
  issue: async (_authority, { publicKey, ...fields }) => pemOf({ ...fields, key: fromUtf8(publicKey) ?? '' }),
  verify: (_key, challenge, signature) => equalBytes(challenge, signature),
  probe: async () => undefined,
  isTaken: async () => false,
}

/** The Enrollment service refuses a caller in plain text. */
export function withEnrollmentTls(server: NetServer): NetServer {
  const tls = { node: undefined, authenticated: () => {} }
  return {
    unary: (method, handler) =>
      server.unary(method, (request, context) =>
        handler(request, method.path === enrollmentMethods.syncAlerts.path ? { ...context, tls } : context),
      ),
    stream: (method, handler) =>
      server.stream(method, (stream, context) =>
        handler(stream, method.path === enrollmentMethods.checkIn.path ? { ...context, tls } : context),
      ),
  }
}

function securityDirectory({ path, files }: SimDirectory, host: SimProcess): SecurityDirectory {
  return {
    path,
    list: () => [...new Set(files.names.map((name) => name.replace(/\/.*/, '')))],
    read: (name) => {
      const bytes = files.peek(name)
      const text = bytes && fromUtf8(bytes)
      if (bytes !== undefined && text === undefined) throw new StoreError('CORRUPT', `${path}/${name} is not text`)
      return text
    },
    write: (name, text) => files.port(host).write(name, utf8(text)),
    remove: (name) => files.replace(name, undefined),
  }
}

export function enrollmentEnv(
  context: RecoveryContext,
  env: Env,
  host: SimProcess,
  directory: SimDirectory,
): EnrollmentEnv {
  return {
    ...env,
    crypto: context.crypto,
    directory: securityDirectory(directory, host),
    pki: {
      ...enrollmentDriver,
      renewAuthority: async ({ cert }) => cert,
      generateKey: () => keyOf(toHex(env.entropy.bytes(8))),
      parseKey: (text) => {
        const name = contentOf(text)
        return typeof name === 'string' ? keyOf(name) : undefined
      },
      parseCertificates,
    },
    network: {
      connect: () => env.net,
      fetchChain: async (address) => {
        if (context.net.listenerAt(address) === undefined) throw new StoreError('UNAVAILABLE', `${address}: refused`)
        return parseCertificates(pemOf({ ...lasting, role: 'meta' }) + authority.cert)
      },
      listenForProbe: async () => ({ answer: () => {}, close: async () => {} }),
    },
  }
}
