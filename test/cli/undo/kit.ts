/** Simulated clusters for the commands of undo. */

import type { Credentials } from '../../../src/model/access/security.ts'
import { runScript, type Terminal } from '../lost-replies/terminal.ts'

export function onCluster(
  run: (t: Terminal) => Promise<void>,
  { version, hasFarSite = false }: { readonly version?: number; readonly hasFarSite?: boolean } = {},
): () => Promise<string> {
  return () => runScript({ name: 'undo', since: 5, hasFarSite, run }, () => () => undefined, version)
}

/** Turns undo on, and gives each key of `photos` a kept version of 3 bytes and a live one of 5. */
export async function overwrite(t: Terminal, ...keys: readonly string[]): Promise<void> {
  await t.show('defaults set --undo 7d')
  for (const body of ['old', 'newer']) await Promise.all(keys.map((key) => t.near.admin.put('photos', key, body)))
}

export async function stored({ near: { admin } }: Terminal): Promise<{ live: string[]; kept: number | undefined }> {
  const live = (await admin.listVersions('photos')).entries.map(({ key }) => key)
  return { live, kept: (await admin.admin.undo.get('photos')).buckets[0]?.objects }
}

export async function userWith(t: Terminal, name: string, ...actions: readonly string[]): Promise<Credentials> {
  const policy = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: actions, Resource: '*' }] }
  await t.near.admin.access.policies.put(name, JSON.stringify(policy))
  return JSON.parse(await t.show(`user add ${name} --policy ${name} --json`)) as Credentials
}
