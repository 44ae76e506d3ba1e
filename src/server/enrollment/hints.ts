/**
 * The message in which machines tell each other where meta nodes may be. A machine that is no member cannot get a
 * certificate for a new address without a leader, so the message is signed instead of sent over TLS.
 *
 * Invariant: a hint grants nothing. A machine that follows one verifies the node there as always.
 */

import { emptyBytes, fromHex, toHex, utf8 } from '../../base/bytes.ts'
import { isAddress } from '../../model/address.ts'
import type { Certificate, MachineKey, Pki } from './ports.ts'

export const hintsMax = 32

/** It is longer than a challenge of the leader, so neither signature can pass for the other. */
function signedPart(addresses: readonly string[]): Uint8Array {
  return utf8(`holdfast addresses of the meta nodes: ${JSON.stringify(addresses)}`)
}

export function encodeHints(key: MachineKey, { pem }: Certificate, known: readonly string[]): string {
  const addresses = known.slice(0, hintsMax)
  return JSON.stringify({ addresses, certificate: pem, signature: toHex(key.sign(signedPart(addresses))) })
}

/** Undefined unless a machine of this cluster has signed it. Its certificate may have expired. */
export function decodeHints(pki: Pki, trusted: readonly Certificate[], text: string): string[] | undefined {
  try {
    const sent = JSON.parse(text) as { addresses: string[]; certificate: string; signature: string }
    const [sender] = pki.parseCertificates(sent.certificate)
    if (sender === undefined || !trusted.some((ca) => sender.isSignedBy(ca))) return undefined
    if (!pki.verify(sender.publicKey, signedPart(sent.addresses), fromHex(sent.signature) ?? emptyBytes))
      return undefined
    return sent.addresses.filter((one) => typeof one === 'string' && isAddress(one)).slice(0, hintsMax)
  } catch {
    return undefined
  }
}
