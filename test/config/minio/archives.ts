/** Makes archives in the form of `mc admin cluster iam export`. */

import { zipSync } from 'fflate'

const empty = {
  policies: {},
  users: {},
  groups: {},
  svcaccts: {},
  user_mappings: {},
  group_mappings: {},
  stsuser_mappings: {},
}

/** A file is JSON, raw bytes, or with `undefined` absent. */
export type Files = Partial<Record<keyof typeof empty, object | undefined>>

export function zipOf(files: Files, level: 0 | 1 = 1): Buffer {
  const entries = Object.entries({ ...empty, ...files }).flatMap(([name, content]) => {
    if (content === undefined) return []
    return [
      [
        `iam-assets/${name}.json`,
        content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content)),
      ] as const,
    ]
  })
  return Buffer.from(zipSync(Object.fromEntries(entries), { level }))
}
