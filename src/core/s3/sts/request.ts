/**
 * Reads a request of AWS STS, whose parameters come in a form, in the query, or in both.
 *
 * Invariant: an unknown parameter is refused, because it may ask for fewer rights than the key would get.
 */

import { quote } from '../../../model/names.ts'
import { S3Error } from '../errors.ts'
import type { RequestHead } from '../request/head.ts'
import { parseQuery, type QueryPair } from '../request/uri.ts'

export const stsVersion = '2011-06-15'
/** The longest token and the longest policy, with its escapes. */
export const formBytesMax: number = 32 * 1024

const sessionParameters = ['RoleArn', 'RoleSessionName', 'DurationSeconds', 'Policy']
/** `ExternalId` and MinIO's `WebIdentityAccessToken` can only add rights elsewhere, so it is safe to ignore them. */
const parametersOf = {
  AssumeRole: [...sessionParameters, 'ExternalId'],
  AssumeRoleWithWebIdentity: [...sessionParameters, 'WebIdentityToken', 'WebIdentityAccessToken'],
  GetCallerIdentity: [] as string[],
}
/** The SDKs send an empty list as its name without a value. */
const listNames = ['PolicyArns', 'Tags', 'TransitiveTagKeys', 'ProvidedContexts']

export interface StsRequest {
  readonly action: keyof typeof parametersOf
  readonly role: string | undefined
  readonly sessionName: string | undefined
  readonly durationSeconds: number | undefined
  readonly policy: string | undefined
  readonly token: string
}

export function isStsRequest({ bucket, method, query, headers }: RequestHead): boolean {
  if (bucket !== '') return false
  if (query.has('Action')) return method === 'POST' || method === 'GET'
  // A batch delete or an upload form is for a bucket that the host name did not give.
  return method === 'POST' && !query.has('delete') && !/^multipart\/form-data/i.test(headers['content-type'] ?? '')
}

function invalid(message: string): never {
  throw new S3Error('ValidationError', message)
}

function actionOf(action: string | undefined): StsRequest['action'] {
  if (action !== undefined && Object.hasOwn(parametersOf, action)) return action as StsRequest['action']
  const problem = action === undefined ? 'The request has no Action' : `The action ${quote(action)} is not implemented`
  throw new S3Error(
    'NotImplemented',
    `${problem}. This endpoint serves S3, and ${Object.keys(parametersOf).join(', ')} of STS.`,
  )
}

/** `form` holds one byte in each character. */
export function readStsRequest(query: readonly QueryPair[], form: string): StsRequest {
  const pairs = [...query.filter(([name]) => !name.startsWith('X-Amz-')), ...parseQuery(form)]
  const given = new Map(pairs)
  const action = actionOf(given.get('Action'))
  for (const [name, value] of pairs) {
    if (given.get(name) !== value) invalid(`The parameter ${quote(name)} has several values.`)
    if (['Action', 'Version', ...parametersOf[action]].includes(name) || (value === '' && listNames.includes(name)))
      continue
    invalid(`Holdfast does not support the parameter ${quote(name)} of ${action}. Only Policy narrows a session.`)
  }
  if ((given.get('Version') ?? stsVersion) !== stsVersion) invalid(`Version must be ${stsVersion}.`)
  const [sessionName, seconds, policy] = ['RoleSessionName', 'DurationSeconds', 'Policy'].map((name) => given.get(name))
  if (sessionName !== undefined && !/^[\w+=,.@-]{2,64}$/.test(sessionName)) {
    invalid('RoleSessionName must have 2 to 64 letters, digits and _+=,.@-.')
  }
  if (seconds !== undefined && !/^[1-9]\d{0,8}$/.test(seconds))
    invalid('DurationSeconds must be a positive whole number.')
  if (policy === '') invalid('Policy is empty. Give a policy, or leave the parameter out.')
  const token = given.get('WebIdentityToken') ?? ''
  if (action === 'AssumeRoleWithWebIdentity' && token === '') invalid('WebIdentityToken is missing.')
  const durationSeconds = seconds === undefined ? undefined : Number(seconds)
  return { action, role: given.get('RoleArn') || undefined, sessionName, durationSeconds, policy, token }
}
