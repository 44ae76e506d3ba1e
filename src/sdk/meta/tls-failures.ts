/**
 * Decides when a failed TLS handshake ends a call. One node with a bad certificate must not stop a client, and a wrong
 * CA must not be retried, so the call ends when no address is left that could serve it.
 */

import type { StoreError } from '../../model/errors.ts'

export class TlsFailures {
  /** The addresses whose latest attempt got no reply, with the error if the handshake was the cause. */
  readonly #unusable = new Map<string, StoreError | undefined>()

  /** Records a failed attempt. True for an address's first failed handshake: the next address needs no backoff. */
  record(address: string, answered: boolean, error: StoreError): boolean {
    const isKnown = this.#unusable.get(address) !== undefined
    const isTls = error.code === 'TLS_FAILED'
    if (answered && !isTls) this.#unusable.delete(address)
    else this.#unusable.set(address, isTls ? error : undefined)
    return isTls && !isKnown
  }

  /** The first TLS error among `addresses`, if all of them are unusable. */
  blocking(addresses: readonly string[]): StoreError | undefined {
    if (!addresses.every((address) => this.#unusable.has(address))) return undefined
    return addresses.map((address) => this.#unusable.get(address)).find((error) => error !== undefined)
  }
}
