/** What the tests of MinIO's additions share. */

import { expect } from 'chai'
import type { GatewayKit } from '../../../support/s3/gateway.ts'

/** Gives every caller, by the bucket's policy, each action on the keys that match its pattern. */
export async function allow(
  kit: GatewayKit,
  bucket: string,
  patterns: Record<string, string>,
  Condition?: object,
): Promise<void> {
  const Statement = Object.entries(patterns).map(([Action, pattern]) => {
    return { Effect: 'Allow', Principal: '*', Action, Resource: `arn:aws:s3:::${bucket}${pattern}`, Condition }
  })
  const body = JSON.stringify({ Version: '2012-10-17', Statement })
  const { status, text } = await kit.send({ method: 'PUT', path: `/${bucket}?policy`, body })
  expect(status, text).to.equal(204)
}

export async function keysOf(kit: GatewayKit, bucket: string): Promise<string[]> {
  return (await kit.store.listPage(bucket)).entries.map(({ key }) => key)
}
