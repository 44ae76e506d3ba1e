/** Observes the buckets of two sites through the ordinary SDK calls, independently of the replicator's own comparison. */

import { expect } from 'chai'
import type { RuleView } from '../../src/cli/replication/rules.ts'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import type { JobLag } from '../../src/model/replication/jobs.ts'
import type { Operator } from '../../src/replication/admin/requests.ts'
import type { BucketConfig } from '../../src/sdk/api/bucket-types.ts'
import { sha256 } from './content.ts'
import { until } from './processes.ts'
import type { TestSite, TwoSites } from './two-sites.ts'

/** One line for each version and delete marker, in the order of the listing. */
export async function contentsOf({ store }: TestSite, bucket: string): Promise<string[]> {
  const lines: string[] = []
  for (let next: { after?: string; id?: string | undefined } | undefined = {}; next !== undefined;) {
    const page = await store.listVersions(bucket, { after: next.after, afterVersionId: next.id })
    const described = page.entries.map(async ({ key, versionId, isDeleteMarker, s3Etag, modifiedMs }) => {
      if (isDeleteMarker) return `${key} ${versionId} marker ${modifiedMs}`
      const object = await store.get(bucket, key, { versionId })
      const tags = JSON.stringify(object.head.tags ?? {})
      return `${key} ${versionId} ${s3Etag} ${modifiedMs} ${tags} ${sha256(await object.bytes())}`
    })
    lines.push(...(await Promise.all(described)))
    next = page.next
  }
  return lines
}

export async function lagOf({ store }: TestSite, bucket: string): Promise<JobLag> {
  const lag = (await store.admin.jobs.lag()).find(({ name }) => name === bucket)
  if (lag === undefined) throw new Error(`${bucket} has no rule`)
  return lag
}

export function untilState(site: TestSite, bucket: string, state: JobLag['state']): Promise<JobLag> {
  return until(`the rule of ${bucket} is ${state}`, async () => {
    const lag = await lagOf(site, bucket)
    return lag.state === state && lag
  })
}

export function untilConverged({ a, b }: TwoSites, bucket: string): Promise<string[]> {
  return until(`both sites have the same ${bucket}`, async () => {
    const lag = await lagOf(a, bucket)
    expect(lag, JSON.stringify(lag)).to.include({ state: 'following', lagObjects: 0 })
    const [here, there] = await Promise.all([contentsOf(a, bucket), contentsOf(b, bucket)])
    expect(there.join('\n')).to.equal(here.join('\n'))
    return here
  })
}

export async function createAtBoth({ a, b }: TwoSites, bucket: string, config: BucketConfig = {}): Promise<void> {
  await Promise.all([a, b].map(({ store }) => store.buckets.create(bucket, { config })))
}

export function addRule({ a }: TwoSites, bucket: string, ...flags: string[]): Promise<RuleView> {
  return a.json(['replication', 'add', bucket, '--to', `b/${bucket}`, ...flags])
}

export function operatorAt({ store }: TestSite): Operator {
  return { store, clock: createNodeClock(), signal: new AbortController().signal }
}

export async function textOf({ store }: TestSite, bucket: string, key: string, versionId?: string): Promise<string> {
  return (await store.get(bucket, key, { versionId })).text()
}

export async function keysOf({ store }: TestSite, bucket: string): Promise<string[]> {
  return (await store.listPage(bucket)).entries.map(({ key }) => key)
}
