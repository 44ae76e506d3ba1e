/**
 * The files that an S3 client needs for one key. `user add --save` writes them, and the console offers them as a download.
 *
 * Invariant: a file that holds the secret has mode 600. All others are for everybody, because a service has its own user.
 */

import { shellWord } from '../../base/shell-word.ts'
import type { Credentials } from '../../model/access/security.ts'
import { trustFiles, trustScript, trustVariables } from './trust-files.ts'

export interface ClientFile {
  readonly name: string
  readonly content: Buffer
  readonly mode: number
}

export interface ClientSettings {
  readonly user: string
  readonly endpoint: string
  readonly region: string
  readonly key: Credentials
  /** PEM text. Undefined with plain HTTP or a public certificate. */
  readonly ca: string | undefined
  /** PEM text, from `systemCas`. Programs need them for all other hosts. */
  readonly publicCas: string
}

/** The mode of the directory itself. */
export const clientFolderMode = 0o755

type Variables = readonly (readonly [name: string, value: string])[]

/** systemd and Docker expand no variable in their files, so these name a fixed place. */
function installedPath(user: string): string {
  return `/etc/holdfast-clients/${user.replace(/^\.|[^\w.-]/g, '_')}`
}

function shellLines(variables: Variables, hasCa: boolean): string[] {
  const exports = variables.map(([name, value]) => `export ${name}=${shellWord(value)}`)
  return [...exports, ...(hasCa ? [trustScript] : []), 'unset AWS_SESSION_TOKEN']
}

function systemdLines(variables: Variables, path: string): string[] {
  return [
    `# Install this directory as ${path}, and add this line to the unit's [Service] section:`,
    `#   EnvironmentFile=${path}/systemd.env`,
    ...variables.map(([name, value]) => `${name}="${value.replace(/["\\`$]/g, '\\$&')}"`),
  ]
}

/** Docker takes the rest of a line as it is. Undefined if a value has several lines, as an imported secret may. */
function dockerLines(variables: Variables, path: string): string[] | undefined {
  if (variables.some(([, value]) => /[\r\n]/.test(value))) return undefined
  return [
    '# Run this in the directory of this file:',
    `#   docker run --env-file docker.env -v "$PWD:${path}:ro" IMAGE`,
    ...variables.map(([name, value]) => `${name}=${value}`),
  ]
}

export function clientFiles({ user, endpoint, region, key, ca, publicCas }: ClientSettings): ClientFile[] {
  const variables = Object.entries({
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: key.accessKeyId,
    AWS_SECRET_ACCESS_KEY: key.secretAccessKey,
    AWS_REGION: region,
    AWS_DEFAULT_REGION: region,
  })
  const path = installedPath(user)
  const installed = [...variables, ...Object.entries(ca ? trustVariables(path) : {})]
  const secret = Object.entries({
    env: shellLines(variables, Boolean(ca)),
    'systemd.env': systemdLines(installed, path),
    'docker.env': dockerLines(installed, path),
  })
  const open = Object.entries(ca ? trustFiles(ca, publicCas) : {})
  return [
    ...secret.flatMap(([name, lines]) =>
      lines === undefined ? [] : { name, content: Buffer.from(`${lines.join('\n')}\n`), mode: 0o600 },
    ),
    ...open.map(([name, content]) => ({ name, content: Buffer.from(content), mode: 0o644 })),
  ]
}
