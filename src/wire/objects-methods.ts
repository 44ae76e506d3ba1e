/** The RPCs of the gateway's Objects service. No node serves them. */

import { v1 } from './messages.ts'
import { method } from './method.ts'

const objects = '/holdfast.v1.Objects/'

export const objectsMethods = {
  put: method(`${objects}Put`, 'stream', 's3:PutObject', v1.PutObjectRequest, v1.ObjectInfo),
  get: method(`${objects}Get`, 'stream', 's3:GetObject', v1.GetObjectRequest, v1.GetObjectReply),
  stat: method(`${objects}Stat`, 'unary', 's3:GetObject', v1.ObjectName, v1.ObjectInfo),
  list: method(`${objects}List`, 'unary', 's3:ListBucket', v1.ListPageRequest, v1.ListPageReply),
  delete: method(`${objects}Delete`, 'unary', 's3:DeleteObject', v1.ObjectName, v1.DeleteObjectReply),
}
