/** The security options of a node, checked against each other. They hold paths only: secrets.ts reads the secrets. */

import { quote } from '../model/names.ts'
import { type SecurityMode, securityModes } from '../model/access/security.ts'
import { type ConfigValues, invalidValue, switchOf, textOf } from './values.ts'

export interface SecurityConfig {
  readonly mode: SecurityMode
  /** Undefined in mode `off`. */
  readonly tls: { readonly ca: string; readonly cert: string; readonly key: string } | undefined
  readonly masterKeyFile: string | undefined
  /** The node writes the keys of a rotation to `masterKeyFile`. */
  readonly storesMasterKey?: boolean
  /** The check value of the master key that the given one may replace. */
  readonly replacesMasterKey?: string
  readonly metricsTokenFile: string | undefined
  /** Where the HTTP port listens, if not on the node's own host. */
  readonly adminHost?: string | undefined
  /** A path, `-` for the node's log, or undefined for the default. */
  readonly auditLog: string | undefined
  readonly auditData: boolean
  readonly warnings: readonly string[]
}

const tlsOptions = ['tls-ca', 'tls-cert', 'tls-key'] as const
export const tlsFlags = '--tls-ca, --tls-cert and --tls-key'

function pathOf(values: ConfigValues, name: string): string | undefined {
  if (values.byName[name] === undefined) return undefined
  const path = textOf(values, name)
  if (/-----BEGIN|\n/.test(path)) throw invalidValue(values, name, 'give the path of a file, not its content')
  return path
}

function modeOf(values: ConfigValues, hasCertificate: boolean): SecurityMode {
  if (values.byName['security'] === undefined) return hasCertificate ? 'required' : 'off'
  const text = textOf(values, 'security')
  const mode = securityModes.find((one) => one === text)
  if (mode === undefined) throw invalidValue(values, 'security', `${quote(text)} is not off, permissive or required`)
  if (mode === 'off' || hasCertificate) return mode
  throw invalidValue(values, 'security', `mode ${mode} needs ${tlsFlags}: create the files with "holdfast cert"`)
}

function replacedKeyOf(values: ConfigValues): Pick<SecurityConfig, 'replacesMasterKey'> {
  const name = 'replace-master-key'
  if (values.byName[name] === undefined) return {}
  const check = textOf(values, name)
  if (/^[0-9a-f]{16}$/.test(check)) return { replacesMasterKey: check }
  throw invalidValue(
    values,
    name,
    'give the 16 hex digits of the check value that the refused start printed, not a key',
  )
}

function keyStoreOf(values: ConfigValues): Pick<SecurityConfig, 'storesMasterKey'> {
  const name = 'store-master-key'
  if (values.byName[name] === undefined || !switchOf(values, name)) return {}
  if (values.byName['master-key-file'] !== undefined) return { storesMasterKey: true }
  throw invalidValue(values, name, 'it needs --master-key-file')
}

/** Throws USAGE. */
export function securityConfig(values: ConfigValues): SecurityConfig {
  const [ca, cert, key] = tlsOptions.map((name) => pathOf(values, name))
  const tls = ca === undefined || cert === undefined || key === undefined ? undefined : { ca, cert, key }
  const given = tlsOptions.find((name) => values.byName[name] !== undefined)
  if (tls === undefined && given !== undefined) {
    const missing = tlsOptions.filter((name) => values.byName[name] === undefined).map((name) => `--${name}`)
    throw invalidValue(values, given, `a certificate needs all of ${tlsFlags}: add ${missing.join(' and ')}`)
  }
  const mode = modeOf(values, tls !== undefined)
  const metricsTokenFile = pathOf(values, 'metrics-token-file')
  if (mode === 'off' && metricsTokenFile !== undefined) {
    throw invalidValue(values, 'metrics-token-file', 'a token is accepted only over TLS, and the security mode is off')
  }
  return {
    mode,
    tls: mode === 'off' ? undefined : tls,
    masterKeyFile: pathOf(values, 'master-key-file'),
    ...replacedKeyOf(values),
    ...keyStoreOf(values),
    metricsTokenFile,
    ...(values.byName['admin-host'] !== undefined && { adminHost: textOf(values, 'admin-host') }),
    auditLog: pathOf(values, 'audit-log'),
    auditData: switchOf(values, 'audit-data'),
    warnings: mode === 'off' && tls !== undefined ? [`${tlsFlags} are ignored, because the security mode is off`] : [],
  }
}
