/** Reads the key for another S3 store from where the AWS tools keep it. It asks no server, and no error repeats a secret. */

import { homedir } from 'node:os'
import { join } from 'node:path'
import { accessLimits, enteredSecret, isKeyText } from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Environment } from '../environment.ts'
import { isMissingFile, readSmallFile, UnsuitableFile } from '../small-file.ts'

export interface AwsKey {
  readonly credentials: Credentials
  readonly region: string | undefined
}

type Section = ReadonlyMap<string, string>

function readSection(path: string, titles: readonly string[]): Section {
  let text = ''
  try {
    text = readSmallFile(path)
  } catch (error) {
    const reason = error instanceof UnsuitableFile ? error.message : (error as NodeJS.ErrnoException).code
    if (!isMissingFile(error)) throw new StoreError('USAGE', `cannot read ${quote(path)}: ${reason}`)
  }
  const section = new Map<string, string>()
  let isInside = false
  let nestedBelow = Infinity
  for (const line of text.split(/\r?\n/)) {
    const title = /^\s*\[([^\]]*)\]/.exec(line)?.[1]
    if (title !== undefined) {
      isInside = titles.includes(title.trim().replaceAll('"', '').replace(/\s+/, ' '))
      nestedBelow = Infinity
    }
    const [, indent = '', name, value = ''] = /^(\s*)(\w+)\s*=(.*)$/.exec(line) ?? []
    if (!isInside || name === undefined || indent.length > nestedBelow) continue
    // A name without a value, such as `s3 =`, starts a block of indented settings.
    nestedBelow = value.trim() === '' ? indent.length : Infinity
    section.set(name.toLowerCase(), value.trim())
  }
  return section
}

function readProfile(name: string, environment: Environment): Section {
  const path = (variable: string, file: string): string =>
    environment[variable] || join(environment['HOME'] || homedir(), '.aws', file)
  return new Map([
    ...readSection(path('AWS_CONFIG_FILE', 'config'), [`profile ${name}`, ...(name === 'default' ? [name] : [])]),
    ...readSection(path('AWS_SHARED_CREDENTIALS_FILE', 'credentials'), [name]),
  ])
}

function keyOf(read: (name: string) => string | undefined, where: string, advice: string): Credentials {
  const [accessKeyId, sessionToken] = ['access_key_id', 'session_token'].map((name) => read(`aws_${name}`)?.trim())
  const secretAccessKey = enteredSecret(read('aws_secret_access_key') ?? '')
  if (!accessKeyId || !secretAccessKey)
    throw new StoreError('USAGE', `${where} has no S3 access key with a secret: ${advice}`)
  if (
    !isKeyText(accessKeyId) ||
    secretAccessKey.length > accessLimits.secretBytesMax ||
    !/^[!-~]{0,8192}$/.test(sessionToken ?? '')
  ) {
    throw new StoreError(
      'USAGE',
      `the S3 key in ${where} is too long, or has a space in its token or a control character`,
    )
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) }
}

/**
 * The key of `profile`, else of AWS_ACCESS_KEY_ID, else of AWS_PROFILE. The profile `default` must be named too, so that
 * a key for AWS is not stored for another store by accident. Throws USAGE.
 */
export function readAwsKey(profile: string | undefined, environment: Environment): AwsKey {
  const region = environment['AWS_REGION'] || environment['AWS_DEFAULT_REGION'] || undefined
  const name = profile ?? (environment['AWS_ACCESS_KEY_ID'] ? undefined : environment['AWS_PROFILE'] || undefined)
  const underSudo = environment['SUDO_USER']
    ? '. sudo passes on neither your variables nor your profiles, so run "sudo -i" and set the key in that shell'
    : ''
  if (name === undefined) {
    const advice = `set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name an AWS profile${underSudo}`
    return { credentials: keyOf((field) => environment[field.toUpperCase()], 'the environment', advice), region }
  }
  const section = readProfile(name, environment)
  const where = `the AWS profile ${quote(name)}`
  if (section.size === 0)
    throw new StoreError('USAGE', `${where} does not exist: see "aws configure list-profiles"${underSudo}`)
  const advice = 'for a role or single sign-on, use "aws configure export-credentials --format env"'
  return { credentials: keyOf((field) => section.get(field), where, advice), region: section.get('region') || region }
}
