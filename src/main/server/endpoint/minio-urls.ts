/** The public URLs and the domains of a compose file that was written for MinIO. */

import type { Environment } from '../../../config/environment.ts'
import { checkedUrl } from '../../../core/endpoint/checks.ts'
import { domainsOf } from '../../../model/endpoint/names.ts'
import { asStoreError } from '../../../model/errors.ts'
import type { ServerSettings } from '../settings.ts'

const variables = [
  { name: 'MINIO_SERVER_URL', option: 'public-url', part: 'url', service: 'S3' },
  { name: 'MINIO_BROWSER_REDIRECT_URL', option: 'console-url', part: 'consoleUrl', service: 'the console' },
] as const

const domainVariable = 'MINIO_DOMAIN'

/** Those that `withMinioUrls` reads. */
export function minioUrlVariables({ single, saved }: ServerSettings): string[] {
  return single
    ? [domainVariable, ...variables.flatMap(({ name, option }) => (saved[option] === undefined ? name : []))]
    : []
}

/**
 * Only a single process reads the variables, because elsewhere they may be meant for a MinIO on the same machine. They are
 * not saved. A value that only MinIO can use, such as one with a path, gets a warning and does not stop the start.
 */
export function withMinioUrls(settings: ServerSettings, environment: Environment, warnings: string[]): ServerSettings {
  const urls = { ...settings.urls }
  for (const { name, option, part, service } of settings.single ? variables : []) {
    const text = environment[name]?.trim()
    if (!text || settings.saved[option] !== undefined) continue
    try {
      const url = checkedUrl(text, service)
      if (Object.values(urls).includes(url)) warnings.push(`${name} is ignored: S3 and the console cannot share ${url}`)
      else urls[part] = url
    } catch (error) {
      warnings.push(`${name} is ignored: ${asStoreError(error, 'check it').message}`)
    }
  }
  const domains = settings.single ? (environment[domainVariable] ?? '').split(',').map((name) => name.trim()) : []
  return { ...settings, urls, s3Names: [...new Set([...settings.s3Names, ...domainsOf(domains)])] }
}
