/** The first key, the buckets and the webhooks that a container gets from its environment. No error repeats a secret. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Environment } from '../../config/environment.ts'
import { readSecret } from '../../config/secrets.ts'
import {
  bucketsVariable,
  rootAccessKeyVariable,
  rootSecretKeyVariable,
  minioEncryptionVariable,
  minioKmsVariable,
  minioPasswordVariable,
  minioRootAccessVariable,
  minioUserVariable,
} from '../../config/options/server.ts'
import { checkAccessKeyId, checkSecret, secretLengthMin } from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import { asStoreError, type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName } from '../../model/names.ts'
import { isDeclared, kmsNameOf } from '../../model/objects/kms.ts'
import type { Store } from '../../sdk/api/types.ts'
import { securityEntry } from '../local/secure.ts'
import { readAdminKey, securityFiles } from '../local/security-files.ts'
import { openStore } from '../open-store.ts'
import { forbidsRootKey, wantsEncryption } from './setup/minio-variables.ts'
import { applyWebhook, readWebhooks, type WebhookPreset } from './setup/minio-webhooks.ts'
import type { SavedState } from '../../server/start/saved-state.ts'

const retryMs = 500
/** After this time the start goes on, and the name of the KMS key is declared later. */
const kmsWaitMs = 10_000
const unansweredCodes: readonly ErrorCode[] = ['NO_QUORUM', 'NOT_LEADER', 'UNAVAILABLE', 'TIMEOUT']

export interface Presets {
  readonly rootKey: Credentials | undefined
  /** `rootKey` comes from MinIO's variables. */
  readonly isMinioKey?: true
  /** MinIO's variables give a key, and also forbid its use. */
  readonly forbidsMinioKey?: true
  /** New buckets get default encryption. */
  readonly encrypts?: true
  /** The name in MinIO's static key. The key itself is not used. */
  readonly kmsKey?: string
  readonly buckets: readonly string[]
  readonly webhooks?: readonly WebhookPreset[]
  readonly warnings: readonly string[]
}

function checked(variable: string, value: string, check: (value: string) => void): string {
  try {
    check(value)
    return value
  } catch (error) {
    throw new StoreError('USAGE', `${variable}: ${asStoreError(error, 'check it').message}`)
  }
}

/** The variable, or the content of the file that `VARIABLE_FILE` names. */
function valueOf(environment: Environment, variable: string, check: (value: string) => void): string | undefined {
  const { [variable]: value = '', [`${variable}_FILE`]: file = '' } = environment
  if (value !== '' && file !== '')
    throw new StoreError('USAGE', `${variable} and ${variable}_FILE are both set: unset one`)
  if (file !== '') return checked(`${variable}_FILE`, readSecret(variable, file), check)
  // An env file from Windows leaves a carriage return.
  return value === '' ? undefined : checked(variable, value.trim(), check)
}

function keyOf(
  environment: Environment,
  read: typeof valueOf,
  idVariable: string,
  secretVariable: string,
): Credentials | undefined {
  const accessKeyId = read(environment, idVariable, checkAccessKeyId)
  const secretAccessKey = read(environment, secretVariable, (secret) => checkSecret(secret, true))
  if (accessKeyId !== undefined && secretAccessKey !== undefined) return { accessKeyId, secretAccessKey }
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined
  throw new StoreError('USAGE', `set both ${idVariable} and ${secretVariable}, or neither`)
}

/** As in MinIO, a file that exists overrides the variable, and its name may be that of a Docker secret. */
function minioValueOf(environment: Environment, variable: string, check: (value: string) => void): string | undefined {
  const { [variable]: value = '', [`${variable}_FILE`]: file = '' } = environment
  const path = file === '' ? undefined : [join('/run/secrets', file), file].find((one) => existsSync(one))
  if (path === undefined && value !== '') return checked(variable, value.replace(/\r?\n?$/, ''), check)
  return file === '' ? undefined : checked(`${variable}_FILE`, readSecret(variable, path ?? file), check)
}

/** A fault stops only the creation of a cluster, because the variables may be meant for a MinIO on the same machine. */
function minioKeyOf(environment: Environment, isInit: boolean, warnings: string[]): Credentials | undefined {
  try {
    return keyOf(environment, minioValueOf, minioUserVariable, minioPasswordVariable)
  } catch (error) {
    if (isInit) throw error
    warnings.push(`MinIO's variables are ignored: ${asStoreError(error, 'read them').message}`)
    return undefined
  }
}

/** A fault never stops a start, because release 0.6 ignored the variable. */
function kmsKeyOf(environment: Environment, warnings: string[]): string | undefined {
  try {
    const value = minioValueOf(environment, minioKmsVariable, () => undefined)
    if (value === undefined) return undefined
    const name = /^([^:]*):[^:]*$/.exec(value)?.[1]
    if (name !== undefined && kmsNameOf(name) !== undefined) return name
    warnings.push(`${minioKmsVariable} is ignored: write NAME:KEY, with a name of letters, digits and _./-`)
  } catch {
    // The error would repeat the path, which may be the key.
    warnings.push(`${minioKmsVariable}_FILE is ignored: the file cannot be read`)
  }
  return undefined
}

/** Throws USAGE. `isInit`: this start creates the cluster. */
export function readPresets(environment: Environment, isInit = true): Presets {
  const warnings: string[] = []
  const ownKey = keyOf(environment, valueOf, rootAccessKeyVariable, rootSecretKeyVariable)
  const givenKey = ownKey ?? minioKeyOf(environment, isInit, warnings)
  const forbidsMinioKey = givenKey !== ownKey && forbidsRootKey(environment)
  // A cluster that has the key may have no other administrator, so only a new one does without it.
  const rootKey = forbidsMinioKey && isInit ? undefined : givenKey
  if (forbidsMinioKey) {
    const effect = isInit
      ? `${minioUserVariable} gives no key, and the administrator gets a random one`
      : `it keeps only a new cluster from taking the key of ${minioUserVariable}. If "holdfast key ls" shows that key, revoke it`
    warnings.push(`${minioRootAccessVariable} is off: ${effect}`)
  }
  const names = (environment[bucketsVariable] ?? '').split(',').map((name) => name.trim())
  if (rootKey !== undefined && rootKey.secretAccessKey.length < secretLengthMin) {
    const variable = ownKey ? rootSecretKeyVariable : minioPasswordVariable
    warnings.push(`${variable} is short and can be guessed: use at least ${secretLengthMin} random characters`)
  }
  const webhooks = readWebhooks(environment, warnings)
  const kmsKey = kmsKeyOf(environment, warnings)
  return {
    rootKey,
    ...(webhooks.length > 0 && { webhooks }),
    ...(kmsKey !== undefined && { kmsKey }),
    ...(rootKey !== ownKey && { isMinioKey: true }),
    ...(forbidsMinioKey && { forbidsMinioKey }),
    ...(wantsEncryption(environment) && { encrypts: true }),
    buckets: [...new Set(names)]
      .filter((name) => name !== '')
      .map((name) => checked(bucketsVariable, name, checkBucketName)),
    warnings,
  }
}

/** The administrator owns the buckets that this client creates. A bucket that a node creates has no owner. */
export function openAsAdmin(dir: string, meta: readonly string[]): Promise<Store> {
  const credentials = readAdminKey(securityFiles(dir).adminKey)
  return openStore({ meta, ca: securityEntry(dir).ca, credentials })
}

async function createAndClose(
  store: Store,
  names: readonly string[],
  state: SavedState,
  signal: AbortSignal,
): Promise<void> {
  const created: string[] = []
  try {
    for (const name of names) {
      await store.buckets.create(name, { timeoutMs: 10_000, adaptiveTimeout: true, signal }).catch((error: unknown) => {
        if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
      })
      created.push(name)
    }
  } finally {
    await store.close()
    await state.update({ buckets: [...state.current.buckets, ...created] })
  }
}

async function encryptAndClose(store: Store, signal: AbortSignal): Promise<void> {
  const limits = { timeoutMs: 10_000, adaptiveTimeout: true, signal }
  try {
    if (!(await store.admin.defaults.get(limits)).encryption)
      await store.admin.defaults.set({ encryption: true }, limits)
  } finally {
    await store.close()
  }
}

async function declareAndClose(store: Store, name: string, signal: AbortSignal): Promise<void> {
  const limits = { timeoutMs: 10_000, adaptiveTimeout: true, signal }
  try {
    if (!isDeclared(name, (await store.admin.defaults.get(limits)).kmsKeys))
      await store.admin.defaults.set({ kmsKeys: [name] }, limits)
  } finally {
    await store.close()
  }
}

/** Waits for a cluster that does not answer yet. Any other failure is reported, and the next start tries again. */
async function untilAnswered(
  variable: string,
  attempt: () => Promise<void>,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    try {
      return await attempt()
    } catch (error) {
      if (signal.aborted) return
      const { code, message } = asStoreError(error, 'apply it')
      if (code === 'INCOMPATIBLE_VERSION')
        return say(`warning: ${variable} has no effect yet: ${message}, and restart this server`)
      if (!unansweredCodes.includes(code)) return say(`${variable}: ${message}`)
      if (isFirst) say(`${variable} waits for the cluster: ${message}`)
      await sleep(retryMs, undefined, { signal }).catch(() => undefined)
    }
  }
}

/** Declares the preset KMS key, turns on the preset encryption, and then creates the preset buckets that no earlier start has created. */
export async function createBuckets(
  { buckets, encrypts, kmsKey }: Pick<Presets, 'buckets' | 'encrypts' | 'kmsKey'>,
  open: () => Promise<Store>,
  state: SavedState,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  if (kmsKey !== undefined) {
    const declare = async (): Promise<void> => declareAndClose(await open(), kmsKey, signal)
    const waited = sleep(kmsWaitMs, undefined, { signal, ref: false }).catch(() => undefined)
    await Promise.race([untilAnswered(minioKmsVariable, declare, say, signal), waited])
  }
  if (encrypts)
    await untilAnswered(minioEncryptionVariable, async () => encryptAndClose(await open(), signal), say, signal)
  const create = async (): Promise<void> => {
    const wanted = buckets.filter((name) => !state.current.buckets.includes(name))
    if (wanted.length > 0) await createAndClose(await open(), wanted, state, signal)
  }
  await untilAnswered(bucketsVariable, create, say, signal)
}

/** Adds or updates the preset webhooks. Never rejects. */
export async function createWebhooks(
  { webhooks = [] }: Presets,
  open: () => Promise<Store>,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  for (const webhook of webhooks) {
    const apply = async (): Promise<void> => {
      const store = await open()
      try {
        const news = await applyWebhook(store, webhook, signal)
        if (news !== undefined) say(news)
      } finally {
        await store.close()
      }
    }
    await untilAnswered(`warning: ${webhook.variable}`, apply, say, signal)
  }
}

/** The warnings for a machine whose data directory has its keys. */
export function presetWarnings(
  { rootKey, isMinioKey, forbidsMinioKey, warnings }: Presets,
  dir: string,
  state: SavedState,
): readonly string[] {
  if (forbidsMinioKey || (isMinioKey && state.current.minioKey !== undefined)) return warnings
  const { accessKeyId, secretAccessKey } = (rootKey && readAdminKey(securityFiles(dir).adminKey)) ?? {}
  if (accessKeyId === rootKey?.accessKeyId && secretAccessKey === rootKey?.secretAccessKey) return warnings
  const advice = 'change keys with "holdfast key add" and "holdfast key revoke ID"'
  return [
    `${isMinioKey ? minioUserVariable : rootAccessKeyVariable} and its secret are ignored, because they apply only when a cluster is created: ${advice}`,
  ]
}
