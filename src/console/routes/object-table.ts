/** The rows of the route table for buckets and objects. */

import { downloadArchive, offerArchive } from '../objects/archive.ts'
import { reviewSetting, saveSetting } from '../objects/bucket-settings.ts'
import { listDeleted, listRemoved } from '../objects/deleted.ts'
import { sendImage, showPreview } from '../objects/preview.ts'
import { removeStep } from '../objects/removal.ts'
import { beginRewind, createFolder, rewindStep } from '../objects/rewind.ts'
import { checkRights, listFolders } from '../objects/rights.ts'
import { countSelection } from '../objects/selection.ts'
import { shareObject, showSharing } from '../objects/share.ts'
import { setTags, showTags } from '../objects/tags.ts'
import { listBursts, restoreObject, setUndoPeriod, showUndoSetting, undoStep } from '../objects/undo.ts'
import { addBucketWebhook, listBucketWebhooks, removeBucketWebhook } from '../objects/webhooks.ts'
import { listBuckets, listObjects, showObject } from './browse.ts'
import { calling, reading, type Route } from './route.ts'
import { download, upload } from './transfers.ts'
import { listVersions, restoreVersion, setEncryption, setVersioning, setMinioCompatible } from './versions.ts'

/** A selection has up to 1,000 keys. A review has a setting twice: as it is, and as it should become. */
const selectionBytesMax = 256 * 1024
const largeBytesMax = 1024 * 1024

export const objectRoutes: readonly Route[] = [
  { method: 'GET', path: '/api/buckets', permission: 'authenticated', public: true, answer: calling(listBuckets) },
  { method: 'GET', path: '/api/objects', permission: 's3:ListBucket', public: true, answer: calling(listObjects) },
  { method: 'GET', path: '/api/object', permission: 's3:GetObject', public: true, answer: calling(showObject) },
  { method: 'GET', path: '/api/download', permission: 's3:GetObject', answer: download },
  { method: 'PUT', path: '/api/upload', permission: 's3:PutObject', answer: upload },
  {
    method: 'POST',
    path: '/api/object/delete',
    permission: 's3:DeleteObject',
    answer: calling((store, input, limits) => store.delete(input.userBucket(), input.text('key'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/create',
    permission: 's3:CreateBucket',
    answer: calling((store, input, limits) => store.buckets.create(input.text('bucket'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/delete',
    permission: 's3:DeleteBucket',
    answer: calling((store, input, limits) => store.buckets.delete(input.text('bucket'), limits)),
  },
  { method: 'GET', path: '/api/versions', permission: 's3:ListBucketVersions', answer: calling(listVersions) },
  { method: 'POST', path: '/api/object/restore', permission: 's3:PutObject', answer: calling(restoreVersion) },
  { method: 'GET', path: '/api/deleted', permission: 's3:ListBucketVersions', answer: calling(listDeleted) },
  { method: 'GET', path: '/api/buckets/removed', permission: 'holdfast:Undo', answer: calling(listRemoved) },
  { method: 'GET', path: '/api/undo/bursts', permission: 's3:ListBucketVersions', answer: reading(listBursts) },
  {
    method: 'POST',
    path: '/api/undo/step',
    permission: 's3:PutObject',
    bodyBytesMax: largeBytesMax,
    answer: calling(undoStep),
  },
  { method: 'POST', path: '/api/undo/object', permission: 's3:PutObject', answer: calling(restoreObject) },
  { method: 'POST', path: '/api/rewind/begin', permission: 's3:ListBucketVersions', answer: calling(beginRewind) },
  { method: 'POST', path: '/api/rewind/step', permission: 's3:PutObject', answer: calling(rewindStep) },
  { method: 'POST', path: '/api/folder/create', permission: 's3:PutObject', answer: calling(createFolder) },
  { method: 'POST', path: '/api/object/share', permission: 's3:GetObject', answer: shareObject },
  // The cluster leaves out each setting that the user may not read.
  {
    method: 'GET',
    path: '/api/bucket',
    permission: 's3:GetBucketVersioning',
    answer: calling((store, input, limits) => store.buckets.get(input.text('bucket'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/versioning',
    permission: 's3:PutBucketVersioning',
    answer: calling(setVersioning),
  },
  {
    method: 'POST',
    path: '/api/bucket/encryption',
    permission: 's3:PutEncryptionConfiguration',
    answer: calling(setEncryption),
  },
  {
    method: 'POST',
    path: '/api/bucket/minio-compatible',
    permission: 's3:PutBucketOwnershipControls',
    answer: calling(setMinioCompatible),
  },
  { method: 'GET', path: '/api/bucket/undo', permission: 'holdfast:Undo', answer: calling(showUndoSetting) },
  { method: 'POST', path: '/api/bucket/undo', permission: 'holdfast:Undo', answer: calling(setUndoPeriod) },
  { method: 'GET', path: '/api/webhooks', permission: 'holdfast:Monitor', answer: calling(listBucketWebhooks) },
  { method: 'POST', path: '/api/webhook/add', permission: 'holdfast:ManageJobs', answer: calling(addBucketWebhook) },
  {
    method: 'POST',
    path: '/api/webhook/remove',
    permission: 'holdfast:ManageJobs',
    answer: calling(removeBucketWebhook),
  },

  { method: 'GET', path: '/api/folders', permission: 'authenticated', public: true, answer: calling(listFolders) },
  {
    method: 'POST',
    path: '/api/rights',
    permission: 'authenticated',
    bodyBytesMax: largeBytesMax,
    answer: calling(checkRights),
  },
  { method: 'GET', path: '/api/sharing', permission: 'authenticated', answer: showSharing },
  { method: 'GET', path: '/api/preview', permission: 's3:GetObject', answer: calling(showPreview) },
  { method: 'GET', path: '/api/preview/image', permission: 's3:GetObject', answer: sendImage },
  { method: 'GET', path: '/api/object/tags', permission: 's3:GetObjectTagging', answer: calling(showTags) },
  { method: 'POST', path: '/api/object/tags', permission: 's3:PutObjectTagging', answer: calling(setTags) },
  {
    method: 'POST',
    path: '/api/selection/count',
    permission: 's3:ListBucket',
    bodyBytesMax: selectionBytesMax,
    answer: calling(countSelection),
  },
  {
    method: 'POST',
    path: '/api/selection/delete',
    permission: 's3:DeleteObject',
    bodyBytesMax: selectionBytesMax,
    answer: calling(removeStep),
  },
  {
    method: 'POST',
    path: '/api/archive',
    permission: 's3:GetObject',
    bodyBytesMax: selectionBytesMax,
    answer: offerArchive,
  },
  // The id is valid only in the session that made it, and the cluster checks each read.
  { method: 'GET', path: '/api/archive', permission: 'authenticated', answer: downloadArchive },
  // The cluster asks for the action of the setting that the request names.
  {
    method: 'POST',
    path: '/api/bucket/review',
    permission: 's3:PutBucket*',
    bodyBytesMax: largeBytesMax,
    answer: calling(reviewSetting),
  },
  {
    method: 'POST',
    path: '/api/bucket/setting',
    permission: 's3:PutBucket*',
    bodyBytesMax: largeBytesMax,
    answer: calling(saveSetting),
  },
]
