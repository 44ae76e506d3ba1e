/**
 * Reads certificates and private keys in PEM format, from files or texts.
 *
 * Invariants: memory is bounded, whatever a path names. No error repeats the content, which may be a private key.
 */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { StoreError } from '../../model/errors.ts'

/** Enough for an operating system's bundle of CAs. */
export const pemBytesMax: number = 2 ** 20

export interface Pem {
  /** Names the source in messages, for example `the key "/etc/holdfast/m1.key"`. */
  readonly name: string
  readonly text: string
}

export function refused({ name }: Pick<Pem, 'name'>, problem: string, cause?: unknown): StoreError {
  return new StoreError('USAGE', `${name} ${problem}`, { cause })
}

/** True for PEM text and for what is left of one that was mangled, so that neither is shown as a path. */
export function isPemText(source: string): boolean {
  return /-----BEGIN|\n|^(MI|LS0t)[\w+/= ]{60,}$/.test(source)
}

async function readBounded(path: string): Promise<Buffer | undefined> {
  // Without O_NONBLOCK, opening a FIFO that has no writer never returns.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const stats = await file.stat()
    if (!stats.isFile()) return undefined
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(stats.size, pemBytesMax + 1)))
    return buffer.subarray(0, bytesRead)
  } finally {
    await file.close()
  }
}

/** `source` is a path or PEM text. `kind` is a noun for messages. Throws USAGE. */
export async function readPem(kind: string, source: string): Promise<Pem> {
  const isText = isPemText(source)
  const name = isText ? `the ${kind} that was given as text` : `the ${kind} ${JSON.stringify(source.slice(0, 1024))}`
  const bytes = isText
    ? Buffer.from(source)
    : await readBounded(source).catch((error: NodeJS.ErrnoException) => {
        throw refused({ name }, error.code === 'ENOENT' ? 'does not exist' : `cannot be read (${error.code})`, error)
      })
  if (bytes === undefined) throw refused({ name }, 'is not a regular file')
  if (bytes.length > pemBytesMax) throw refused({ name }, `is larger than the limit of ${pemBytesMax / 2 ** 20} MiB`)
  return { name, text: bytes.toString() }
}

/** All certificates, in order. Comments and other blocks are skipped. Throws USAGE. */
export function parseCertificates(pem: Pem): [X509Certificate, ...X509Certificate[]] {
  const blocks = pem.text.split('-----BEGIN ').slice(1)
  if (blocks.some((block) => !/-----END [A-Z0-9 ]+-----/.test(block))) {
    throw refused(pem, 'is malformed: a PEM block has no END line, so the text may be cut off')
  }
  const [first, ...rest] = blocks
    .filter((block) => block.startsWith('CERTIFICATE-----'))
    .map((block, index) => {
      try {
        return new X509Certificate(`-----BEGIN ${block}`)
      } catch (error) {
        throw refused(pem, `is malformed: certificate number ${index + 1} in it cannot be decoded`, error)
      }
    })
  if (first === undefined) throw refused(pem, 'holds no PEM certificate ("-----BEGIN CERTIFICATE-----")')
  return [first, ...rest]
}

/** Throws USAGE. */
export function parsePrivateKey(pem: Pem): KeyObject {
  if (/ENCRYPTED PRIVATE KEY-----|Proc-Type: 4,ENCRYPTED/.test(pem.text)) {
    throw refused(pem, 'is encrypted with a passphrase: decrypt it with "openssl pkey"')
  }
  if (!pem.text.includes('PRIVATE KEY-----')) {
    throw refused(pem, 'holds no PEM private key ("-----BEGIN PRIVATE KEY-----")')
  }
  try {
    return createPrivateKey(pem.text)
  } catch (error) {
    throw refused(pem, 'is malformed: the private key cannot be decoded', error)
  }
}
