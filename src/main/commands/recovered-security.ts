/**
 * The security settings of the state that `restore` or `meta recover` works on. Neither command needs the master key,
 * but the node will. So a wrong key is refused while nothing is lost yet, and a missing one gives a warning.
 */

import { plural } from '../../cli/format.ts'
import type { Environment } from '../../config/environment.ts'
import { masterKeyVariable, readMasterKeys } from '../../config/secrets.ts'
import { accessDefault, type AccessRecord } from '../../core/meta/schema/access-records.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { quoted } from '../../drills/schedule.ts'
import { replaceAdvice, wrongMasterKey } from '../../meta/state/key-check.ts'
import type { StoreError } from '../../model/errors.ts'
import type { NodeFiles } from '../certs/directory.ts'
import { storeMarker } from '../node/security-marker.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { openingKeys } from '../../core/meta/keys/uses.ts'

export class RecoveredSecurity {
  readonly #file: string | undefined
  /** The check values of the given master keys. */
  readonly #given: readonly string[]
  #access: AccessRecord = accessDefault

  /** Throws USAGE if the master key is unreadable or malformed. `keys` is given if the caller has read them. */
  constructor(
    masterKeyFile: string | undefined,
    environment: Environment,
    keys: readonly Uint8Array[] = readMasterKeys(masterKeyFile, environment),
  ) {
    this.#file = masterKeyFile
    this.#given = keys.map((key) => masterKeyCheck(nodeCrypto, key))
  }

  note(access: AccessRecord): void {
    this.#access = access
  }

  /** Like `note`, but throws UNAUTHENTICATED if the given master key is not the state's. */
  check(access: AccessRecord): void {
    this.note(access)
    const wrong = this.#mismatch()
    if (wrong !== undefined) throw wrong
  }

  /** The given key that opens the state. */
  get #fitting(): string | undefined {
    return openingKeys(this.#access).find((check) => this.#given.includes(check))
  }

  #mismatch(): StoreError | undefined {
    const recorded = this.#access.masterKeyCheck
    const [given] = this.#given
    if (given === undefined || recorded === '' || this.#fitting !== undefined) return undefined
    const wanted = 'the key that the cluster had at the time of this metadata'
    return wrongMasterKey(given, recorded, `give none here, and ${replaceAdvice(recorded)}`, wanted)
  }

  /** Makes the directory refuse a start without certificates, before the node opens a port. */
  async keepMode(dir: string): Promise<void> {
    const env = { clock: createNodeClock(), log: createJsonLog({ level: 'warn' }) }
    if (this.#access.required) await storeMarker(env, [dir], true)
  }

  warnings(): string[] {
    const recorded = this.#access.masterKeyCheck
    const wrong = this.#mismatch()
    if (wrong !== undefined) return [wrong.message]
    if (recorded === '' || this.#given.length > 0) return []
    const need = `the meta node needs the one with check value ${recorded}, from --master-key-file or ${masterKeyVariable}`
    return [`the master key is missing, so it was not checked: ${need}. If it is lost, ${replaceAdvice(recorded)}`]
  }

  get #isUsed(): boolean {
    const { required, masterKeyCheck: recorded, users } = this.#access
    return required || recorded !== '' || users > 0
  }

  /** For --json. Empty for a cluster without any security settings. */
  fields(): object {
    const { required, masterKeyCheck: recorded, users } = this.#access
    const masterKeyChecked = this.#fitting !== undefined
    return this.#isUsed ? { security: { required, users, masterKeyCheck: recorded || null, masterKeyChecked } } : {}
  }

  /** A paragraph to append to the report. `since` names the point up to which the state is known. */
  show(since: string): string {
    if (!this.#isUsed) return ''
    const { required, users } = this.#access
    const lines = [
      ...(required
        ? ['The security mode stays required: the node starts only with a certificate and the master key.']
        : []),
      ...(this.#fitting !== undefined ? [`The master key is correct (check value ${this.#fitting}).`] : []),
      `The metadata holds ${plural(users, 'user')}. Keys and certificates that were revoked after ${since} are valid again,`,
      'and so are removed users and rights. Check "holdfast key ls" and "holdfast user ls", and revoke them again.',
    ]
    return `\n\n${lines.join('\n')}`
  }

  /** Flags to append to the node's start command. Capital words stand for the operator's files. */
  startFlags({ ca, cert, key }: NodeFiles = { ca: 'CA_FILE', cert: 'CERT_FILE', key: 'KEY_FILE' }): string {
    const { required, masterKeyCheck: recorded } = this.#access
    const flags = required ? ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key] : []
    const isInEnvironment = this.#given.length > 0 && this.#file === undefined
    if ((required || recorded !== '') && !isInEnvironment)
      flags.push('--master-key-file', this.#file ?? 'MASTER_KEY_FILE')
    return flags.length === 0 ? '' : ` ${quoted(flags)}`
  }
}
