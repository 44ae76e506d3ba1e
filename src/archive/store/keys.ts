/** The master keys that an open archive knows, and the order in which they were used. */

import { keyLabelOf } from '../../core/archive/names.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { FileRef } from '../types.ts'

export class ArchiveKeys {
  readonly #crypto: Crypto
  readonly #byCheck = new Map<string, Uint8Array>()
  /** For each key that has encrypted files: the keys that are known to precede it. */
  readonly #earlier = new Map<string, Set<string>>()

  constructor(crypto: Crypto, masterKeys: readonly Uint8Array[]) {
    this.#crypto = crypto
    for (const key of masterKeys) this.#add(key)
  }

  all(): Uint8Array[] {
    return [...this.#byCheck.values()]
  }

  has(check: string): boolean {
    return this.#byCheck.has(check)
  }

  fileKey({ name, keyCheck }: Omit<FileRef, 'bytes'>): Uint8Array {
    return this.#crypto.deriveKey(this.#get(keyCheck), keyLabelOf(name))
  }

  noteUse(check: string, earlierKeys: readonly Uint8Array[]): void {
    const earlier = this.#earlier.get(check) ?? new Set()
    for (const key of earlierKeys) earlier.add(this.#add(key))
    this.#earlier.set(check, earlier)
  }

  /** A key that has encrypted nothing may be the next one of a rotation, so it never counts as earlier. */
  before(check: string): Uint8Array[] {
    const checks = new Set<string>()
    for (const [used, earlier] of this.#earlier) {
      if (!earlier.has(check)) for (const one of [used, ...earlier]) checks.add(one)
    }
    checks.delete(check)
    return [...checks].map((one) => this.#get(one))
  }

  /** True if a reader of a point under `check` gets the key of the file. */
  opens(check: string, { keyCheck }: FileRef): boolean {
    return keyCheck === check || this.#earlier.get(check)?.has(keyCheck) === true
  }

  #add(key: Uint8Array): string {
    const check = masterKeyCheck(this.#crypto, key)
    if (!this.has(check)) this.#byCheck.set(check, Uint8Array.from(key))
    return check
  }

  #get(check: string): Uint8Array {
    const key = this.#byCheck.get(check)
    if (key === undefined) throw wrongKey(`the archive needs the master key with the check value ${check}`)
    return key
  }
}

export function wrongKey(message: string): StoreError {
  return new StoreError('UNAUTHENTICATED', message, { details: { reason: 'wrong-key' } })
}
