/** Builds the security of a node from its options and files: certificates, master key, recorded mode and audit log. */

import { X509Certificate } from 'node:crypto'
import { join, resolve } from 'node:path'
import { type SecurityConfig, tlsFlags } from '../../config/node-security.ts'
import type { Environment } from '../../config/environment.ts'
import { masterKeyVariable, readMasterKey, readMasterKeys, readMetricsToken } from '../../config/secrets.ts'
import { createEnrollmentDriver } from '../../drivers/enrollment/driver.ts'
import { webIdentityDriver } from '../../drivers/web-identity/driver.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { AuditFile, checkAuditFile } from '../../drivers/telemetry/audit-file.ts'
import { type AuditSink, createAuditLog } from '../../drivers/telemetry/audit-log.ts'
import { namesHost } from '../../drivers/tls/identity.ts'
import type { MaterialSources } from '../../drivers/tls/material.ts'
import { type ReloadingMaterial, watchMaterial } from '../../drivers/tls/reloading-material.ts'
import type { ClientSecurity, ServerSecurity } from '../../drivers/tls/types.ts'
import { splitAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { SecurityMode } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { MasterKeyFiles, NodeSecurity } from '../../ports/security/node-security.ts'
import { findMarker, storeMarker } from './security-marker.ts'
import { masterKeyStore } from '../master-key/files.ts'

export interface SecuritySetup {
  readonly kind: 'meta' | 'witness' | 'storage'
  readonly id: string
  /** The data directory of a meta node, or the disks of a storage node. */
  readonly directories: readonly string[]
  /** The addresses at which others reach the node. Its certificate is compared with them. */
  readonly addresses?: readonly string[]
  readonly config: SecurityConfig
  /** Holds the master key, unless that is in a file. */
  readonly environment: Environment
}

export interface OpenSecurity {
  readonly node: NodeSecurity
  /** Undefined in mode `off`. */
  readonly server: ServerSecurity | undefined
  /** Undefined in mode `off`. */
  readonly client: ClientSecurity | undefined
  readonly metricsToken: string | undefined
  readonly adminHost?: string | undefined
  /** Reads the certificate files now. */
  reload(): Promise<void>
  /** Stops reloading, and writes the rest of the audit log. */
  close(): Promise<void>
}

type SecurityEnv = Pick<Env, 'clock' | 'log' | 'tasks'>

function masterKeyOf({ kind, config, environment }: SecuritySetup): Uint8Array | undefined {
  // A witness stores no secret and signs no capability.
  if (kind !== 'meta') return undefined
  const key = readMasterKey(config.masterKeyFile, environment)
  if (key !== undefined || config.mode === 'off') return key
  const advice = `give --master-key-file or ${masterKeyVariable}, with the same key on all meta nodes`
  throw new StoreError('USAGE', `a meta node in security mode ${config.mode} needs the master key: ${advice}`)
}

function masterKeyFilesOf({
  config: { masterKeyFile: file, storesMasterKey },
  environment,
}: SecuritySetup): MasterKeyFiles {
  const store = file !== undefined && storesMasterKey === true ? masterKeyStore(file) : undefined
  return { read: () => readMasterKeys(file, environment), store }
}

/** Storage nodes default to the node's log: they record only denials, and any of their disks may fail. */
async function auditSinkOf(env: SecurityEnv, { kind, config, directories }: SecuritySetup): Promise<AuditSink> {
  const { auditLog, auditData, mode } = config
  const flush = (): Promise<void> => Promise.resolve()
  if (auditLog === undefined && mode === 'off' && !auditData) return { write: () => undefined, flush }
  if (auditLog === '-' || (auditLog === undefined && kind === 'storage')) {
    return { write: (fields) => env.log.info('audit', fields), flush }
  }
  if (auditLog !== undefined) await checkAuditFile(auditLog)
  return new AuditFile(env, resolve(auditLog ?? join(directories[0] ?? '', 'audit.log')))
}

function needsCertificate(evidence: string): StoreError {
  const advice = `start it with ${tlsFlags}, and without "--security off"`
  return new StoreError('USAGE', `the cluster requires TLS (${evidence}), but this node has no certificate: ${advice}`)
}

/**
 * A reload must not lose an address that the certificate in use names. At the start a missing address is only a
 * warning: callers may use another one, and earlier releases started such a node.
 */
async function watchCertificate(
  env: SecurityEnv,
  sources: MaterialSources,
  { kind, id, addresses = [] }: SecuritySetup,
  changed: () => void,
): Promise<ReloadingMaterial> {
  const hosts = [...new Set(addresses.map((address) => splitAddress(address).host))]
  const role = kind === 'storage' ? 'storage' : 'meta'
  const expected = { role, node: id, isWitness: kind === 'witness', hosts: [] as string[] } as const
  const keepNamed = (): void => {
    const leaf = new X509Certificate(material.current().own?.chain ?? '')
    expected.hosts.splice(0, hosts.length, ...hosts.filter((host) => namesHost(leaf, host)))
  }
  const material = await watchMaterial(env, sources, expected, () => {
    keepNamed()
    changed()
  })
  keepNamed()
  const missing = hosts.filter((host) => !expected.hosts.includes(host))
  if (missing.length > 0) {
    const advice = `run "holdfast cert issue ${expected.role} ${id} --host ${hosts.join(' ')} --force"`
    const warning = `the certificate does not name ${missing.join(' and ')}, so connections there fail: ${advice}`
    env.log.warn('configuration warning', { warning })
  }
  return material
}

/** Rejects with USAGE, UNAUTHENTICATED or TLS_FAILED if the node must not start. */
export async function openSecurity(env: SecurityEnv, setup: SecuritySetup): Promise<OpenSecurity> {
  const { config, directories } = setup
  const marker = await findMarker(env, directories)
  if (marker !== undefined && config.tls === undefined) throw needsCertificate(`recorded in ${marker}`)
  const masterKey = masterKeyOf(setup)
  const metricsToken = config.metricsTokenFile === undefined ? undefined : readMetricsToken(config.metricsTokenFile)
  const audit = createAuditLog(env.clock, await auditSinkOf(env, setup), config.auditData)
  const listeners = new Set<() => void>()
  const changed = (): void => listeners.forEach((listener) => listener())
  const material = config.tls && (await watchCertificate(env, config.tls, setup, changed))

  let isRecorded = marker !== undefined
  // After a start with a marker, the first call copies it to any new disk.
  let stored = isRecorded ? undefined : false
  let storing = Promise.resolve()
  const mode = (): SecurityMode => (isRecorded ? 'required' : config.mode)
  async function setRecorded(required: boolean): Promise<void> {
    const before = mode()
    isRecorded = required
    if (mode() !== before) {
      env.log.info('security mode changed', { mode: mode() })
      changed()
    }
    if (stored !== required) storing = storing.then(() => storeMarker(env, directories, required))
    stored = required
    await storing
    if (required && material === undefined) throw needsCertificate('its recorded security mode is required')
  }

  return {
    node: {
      crypto: nodeCrypto,
      webIdentity: webIdentityDriver,
      audit,
      configured: config.mode,
      mode,
      setRecorded,
      identity: () => material?.current().own?.identity,
      expiresMs: () => material?.current().expiresMs,
      certificates: () => material?.current().validities ?? [],
      masterKey,
      masterKeyFiles: masterKey && masterKeyFilesOf(setup),
      enrollment: masterKey && material && createEnrollmentDriver(() => material.current()),
      hasMetricsToken: metricsToken !== undefined,
      replacesMasterKey: config.replacesMasterKey,
    },
    server: material && {
      material: () => material.current(),
      mode,
      onChange: (listener) => {
        listeners.add(listener)
        return () => void listeners.delete(listener)
      },
    },
    client: material && { material: () => material.current(), allowsPlainText: () => mode() === 'permissive' },
    metricsToken,
    adminHost: config.adminHost,
    reload: async () => material?.reload(),
    close: () => {
      material?.stop()
      return audit.flush()
    },
  }
}
