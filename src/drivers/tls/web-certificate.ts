/** The certificate of an HTTPS server. It may come from any CA, and its files are read again while the server runs. */

import type { X509Certificate } from 'node:crypto'
import { dirname } from 'node:path'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import { asStoreError, isStoreError } from '../../model/errors.ts'
import { type Task, taskOf, type Tasks } from '../../ports/tasks.ts'
import type { WebCertificate } from '../http/http-web.ts'
import { pollFiles, stampOf } from './file-stamps.ts'
import { validityOf, validityProblem } from './identity.ts'
import { parseCertificates, parsePrivateKey, type Pem, readPem, refused } from './pem.ts'

const reloadMsDefault = 2000

export interface WatchedCertificate {
  /** The last valid pair. It is the same object until the files change. */
  readonly current: () => WebCertificate
  validity(): CertificateValidity
  close(): void
}

/** A further certificate, for the clients that ask for one of its DNS names. */
export interface SniCertificate {
  readonly contextFor: (name: string) => SecureContext | undefined
  validity(): CertificateValidity | undefined
  close(): void
}

/** Paths. */
export interface CertificateFiles extends WebCertificate {
  /** Served while the files have never been usable. */
  readonly fallback?: WebCertificate | undefined
}

export interface CheckedPair {
  readonly leaf: X509Certificate
  readonly context: SecureContext
}

type Loaded = WebCertificate & { readonly validity: CertificateValidity }

/** Checks all but the dates. Throws USAGE. */
export function checkPair(cert: Pem, key: Pem): CheckedPair {
  const [leaf] = parseCertificates(cert)
  if (!leaf.checkPrivateKey(parsePrivateKey(key))) throw refused(key, `does not belong to ${cert.name}`)
  try {
    return { leaf, context: createSecureContext({ cert: cert.text, key: key.text }) }
  } catch (error) {
    throw refused(cert, `cannot be used for TLS: ${(error as Error).message}`, error)
  }
}

/** `files` holds paths. */
async function load(files: WebCertificate, before?: Loaded, checksDates = true): Promise<Loaded> {
  const cert = await readPem('certificate', files.cert)
  const key = await readPem('private key', files.key)
  if (cert.text === before?.cert && key.text === before.key) return before
  const validity = validityOf(checkPair(cert, key).leaf)
  const problem = checksDates ? validityProblem(validity, Date.now()) : undefined
  if (problem !== undefined) throw refused(cert, problem)
  return { cert: cert.text, key: key.text, validity: { use: 'https', ...validity } }
}

/** Calls `read` whenever the files may have changed, and reports each fault once. Returns a function that stops it. */
function follow(
  stampNow: () => Promise<string | undefined>,
  read: () => Promise<void>,
  warn: (message: string) => void,
  reloadMs: number,
  task: Task,
): () => void {
  let reported = ''
  let isClosed = false
  let stamp: string | undefined
  const reload = async (): Promise<void> => {
    const now = await stampNow()
    if (now !== undefined && now === stamp && reported === '') return
    stamp = now
    try {
      await read()
      reported = ''
    } catch (error) {
      const { message } = asStoreError(error, 'read the certificate')
      if (message !== reported && !isClosed) warn(`the previous certificate stays in use: ${message}`)
      reported = message
      task.failed(message)
    }
  }
  const stopPolls = pollFiles(reloadMs, () => task.run(reload))
  return () => {
    isClosed = true
    stopPolls()
  }
}

/**
 * Throws USAGE if the files are not valid now. Later, invalid files are reported once and the last pair stays.
 * With a fallback, the start is like a later change. An expired pair is then used, so that the status names the true cause.
 */
export async function watchWebCertificate(
  files: CertificateFiles,
  warn: (message: string) => void,
  reloadMs: number = reloadMsDefault,
  tasks?: Tasks,
): Promise<WatchedCertificate> {
  const { fallback } = files
  // The first poll reports a fault.
  let own = fallback === undefined ? await load(files) : await load(files, undefined, false).catch(() => undefined)
  let current = own ?? (await load(fallback ?? files))
  const read = async (): Promise<void> => {
    // The fallback is renewed too.
    if (own === undefined && fallback !== undefined) current = await load(fallback, current).catch(() => current)
    current = own = await load(files, own)
  }
  const task = taskOf({ tasks }, 'reload the HTTPS certificate')
  const close = follow(() => stampOf([files.cert, files.key]), read, warn, reloadMs, task)
  return { current: () => current, validity: () => current.validity, close }
}

/** Reads a file with a chain and its key. Undefined if there is no such file. Throws USAGE. */
export async function readBundle(path: string): Promise<CheckedPair | undefined> {
  try {
    const bundle = await readPem('certificate', path)
    return checkPair(bundle, bundle)
  } catch (error) {
    if (isStoreError(error) && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') return undefined
    throw error
  }
}

export function hasName({ leaf }: CheckedPair, name: string): boolean {
  // `checkHost` throws for some texts that a client can send.
  return /^\w[\w.-]*$/.test(name) && leaf.checkHost(name, { subject: 'never' }) !== undefined
}

/**
 * Follows a file of `readBundle`, which may come and go. Never rejects, so that a missed renewal stops no server. An
 * expired certificate stays in use, because clients and the status then name the true cause.
 */
export async function watchSniCertificate(
  path: string,
  warn: (message: string) => void,
  reloadMs: number = reloadMsDefault,
  tasks?: Tasks,
): Promise<SniCertificate> {
  // The first poll reports a fault.
  let current = await readBundle(path).catch(() => undefined)
  const read = async (): Promise<void> => {
    current = await readBundle(path)
  }
  // Most servers never have the file. Its directory then tells at less cost that it is still absent.
  const stamp = (): Promise<string | undefined> => stampOf([current === undefined ? dirname(path) : path])
  return {
    contextFor: (name) => (current !== undefined && hasName(current, name) ? current.context : undefined),
    validity: () => current && { use: 'installed', ...validityOf(current.leaf) },
    close: follow(stamp, read, warn, reloadMs, taskOf({ tasks }, 'reload the installed certificate')),
  }
}
