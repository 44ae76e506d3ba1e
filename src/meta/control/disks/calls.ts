/** The call behind `holdfast disk`. */

import { diskActions } from '../../../model/disks/changes.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'
import { oneLine } from '../nodes/heartbeat.ts'
import { directDisk } from './disk-actions.ts'

/** In the form that the machine saves and reports. */
function checkedPath(text: string): string {
  const parts = text.split('/').filter((part) => part !== '' && part !== '.')
  if (
    text.startsWith('/') &&
    parts.length > 0 &&
    !parts.includes('..') &&
    !text.includes(',') &&
    oneLine(text) === text
  )
    return `/${parts.join('/')}`
  const rule = 'give an absolute path of at most 300 characters, without ".." or a comma'
  throw new StoreError('INVALID_ARGUMENT', `${quote(text)} cannot be the directory of a disk: ${rule}`)
}

export function createDiskCalls(deps: HandlerDeps): Pick<MetaCalls, 'directDisk'> {
  return {
    directDisk: async (request, _ticket, caller) => {
      const { node, force, sharedFilesystem } = request
      const action = nameOf(request.action, diskActions, 'action')
      const disk = action === 'add' ? 0 : safeCounter(request.disk, 'disk')
      const path = disk !== 0 && request.path === '' ? '' : checkedPath(request.path)
      const newPath = request.newPath === '' ? undefined : checkedPath(request.newPath)
      requireLeader(deps)
      const leader = await deps.control.loadedLeader()
      return leader.context.scans.during(caller, () =>
        directDisk(leader, { action, node, disk, path, newPath, force, sharedFilesystem }),
      )
    },
  }
}
