/** Mutants of multipart uploads (docs/RULES.md, rule 21). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const state: Finder = { by: 'test', file: 'test/core/meta/uploads/uploads.test.js' }
const sdk: Finder = { by: 'test', file: 'test/sdk/uploads/uploads.test.js' }
const leader: Finder = { by: 'test', file: 'test/meta/control/lifecycle/idle-uploads.test.js' }
const idle = 'core/meta/uploads/idle.js'
const complete = 'core/meta/uploads/complete.js'
const parts = 'core/meta/uploads/parts.js'

export const uploads: readonly Mutant[] = [
  mutant('uploads: a part is completed under another ETag', complete, state, ['part?.s3Etag !== s3Etag', '!part']),
  mutant('uploads: unlisted parts stay in the object', complete, state, [
    'dropUnlisted(tx, id, groups, new Set(parts));',
    '',
  ]),
  mutant('uploads: completed parts count twice toward quotas', complete, state, [
    'bucket.bytes -= closeMultipart',
    'closeMultipart',
  ]),
  mutant('uploads: one that has just got a part is aborted as idle', idle, leader, [
    'fingerprintOf(activityOf(tx, id, upload.record.createdMs)) !== fingerprint',
    'false',
  ]),
  mutant('uploads: an idle one is aborted while deletes are held', idle, leader, ['tx.cluster().deletesHeld', 'false']),
  mutant('uploads: an idle one is aborted against a new rule', idle, leader, [
    'rulesIndex !== body.rulesIndex',
    'false',
  ]),
  mutant('uploads: an idle one is aborted in a bucket from before the upgrade', idle, leader, [
    'getBucketSettings(tx, bucket).abortsIdleUploads !== true',
    'false',
  ]),
  mutant('uploads: a completion is forgotten at once', complete, state, ['known === undefined', 'true']),
  mutant('uploads: the answer to a completion is shown for another key', 'core/meta/uploads/completions.js', state, [
    'known.key === asked.key',
    'true',
  ]),
  mutant('uploads: a replaced part keeps its chunks', parts, state, ['releasePart(tx, replaced, tx.nowMs);', ';']),
  mutant('uploads: a part is not encrypted like its upload', parts, state, [
    'checkMatches(upload.record.attributes, attributes);',
    '',
  ]),
  mutant('uploads: those of an existing bucket are swept', 'core/meta/uploads/uploads.js', state, [
    '?.isDeleted === false',
    '?.isDeleted === null',
  ]),
  mutant('uploads: those of a deleted bucket stay', 'meta/control/gc/orphaned-uploads.js', sdk, [
    'record.isDeleted',
    'false',
  ]),
  mutant('uploads: the loss of a dropped part counts as data loss', 'meta/control/repair/discarded.js', sdk, [
    'owner === undefined',
    'true',
  ]),
  mutant('uploads: a reader may abort one', 'meta/access/upload-rules.js', sdk, [
    "'s3:AbortMultipartUpload'",
    "'s3:GetObject'",
  ]),
]
