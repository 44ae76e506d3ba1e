/** The certificate of an HTTPS server. It may come from any CA, and its files are read again while the server runs. */

import { createSecureContext } from 'node:tls'
import type { CertificateValidity } from '../../model/access/certificate-expiry.ts'
import { asStoreError } from '../../model/errors.ts'
import { taskOf, type Tasks } from '../../ports/tasks.ts'
import type { WebCertificate } from '../http/http-web.ts'
import { pollFiles, stampOf } from './file-stamps.ts'
import { validityOf, validityProblem } from './identity.ts'
import { parseCertificates, parsePrivateKey, readPem, refused } from './pem.ts'

const reloadMsDefault = 2000

export interface WatchedCertificate {
  /** The last valid pair. It is the same object until the files change. */
  readonly current: () => WebCertificate
  validity(): CertificateValidity
  close(): void
}

type Loaded = WebCertificate & { readonly validity: CertificateValidity }

/** `files` holds paths. */
async function load(files: WebCertificate, before?: Loaded): Promise<Loaded> {
  const cert = await readPem('certificate', files.cert)
  const key = await readPem('private key', files.key)
  if (cert.text === before?.cert && key.text === before.key) return before
  const [leaf] = parseCertificates(cert)
  if (!leaf.checkPrivateKey(parsePrivateKey(key))) throw refused(key, `does not belong to the ${cert.name}`)
  const problem = validityProblem(validityOf(leaf), Date.now())
  if (problem !== undefined) throw refused(cert, problem)
  const pair = { cert: cert.text, key: key.text }
  try {
    createSecureContext(pair)
  } catch (error) {
    throw refused(cert, `cannot be used for TLS: ${(error as Error).message}`, error)
  }
  return { ...pair, validity: { use: 'https', ...validityOf(leaf) } }
}

/** Throws USAGE if the files are not valid now. Later, invalid files are reported once and the last pair stays. */
export async function watchWebCertificate(
  files: WebCertificate,
  warn: (message: string) => void,
  reloadMs: number = reloadMsDefault,
  tasks?: Tasks,
): Promise<WatchedCertificate> {
  let current = await load(files)
  let reported = ''
  const task = taskOf({ tasks }, 'reload the HTTPS certificate')
  let isClosed = false
  let stamp: string | undefined
  const reload = async (): Promise<void> => {
    const now = await stampOf([files.cert, files.key])
    if (now !== undefined && now === stamp && reported === '') return
    stamp = now
    try {
      current = await load(files, current)
      reported = ''
    } catch (error) {
      const { message } = asStoreError(error, 'read the certificate')
      if (message !== reported && !isClosed) warn(`the previous certificate stays in use: ${message}`)
      reported = message
      task.failed(message)
    }
  }
  const stopPolls = pollFiles(reloadMs, () => task.run(reload))
  return {
    current: () => current,
    validity: () => current.validity,
    close: () => {
      isClosed = true
      stopPolls()
    },
  }
}
