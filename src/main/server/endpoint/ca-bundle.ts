/**
 * A file with the cluster's CA and the system's CAs. The certificate at a public URL may come from either, and a client's
 * AWS_CA_BUNDLE replaces the CAs that it otherwise trusts.
 */

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { systemCas } from '../../../config/system-cas.ts'

function bundlePath(dir: string): string {
  return resolve(dir, 'ca-bundle.pem')
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** `ca` is the path of the cluster's CA. */
export function refreshBundle(dir: string, ca: string): void {
  const path = bundlePath(dir)
  const text = `${textOf(ca)}\n${systemCas()}`
  if (textOf(path) === text) return
  writeFileSync(`${path}.part`, text)
  renameSync(`${path}.part`, path)
}

/** The path of the bundle, or `ca` if the bundle is missing or lacks that CA. */
export function bundleWith(dir: string, ca: string): string {
  const own = textOf(ca)
  return own !== '' && textOf(bundlePath(dir)).startsWith(own) ? bundlePath(dir) : ca
}
