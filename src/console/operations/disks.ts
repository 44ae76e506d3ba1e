/** Adds, replaces, removes and activates disks. */

import { showDirected } from '../../cli/disks/text.ts'
import type { DiskAction } from '../../model/disks/changes.ts'
import type { Call } from '../routes/route.ts'

const titles: Readonly<Record<DiskAction, string>> = {
  add: 'Add',
  replace: 'Replace',
  remove: 'Remove',
  activate: 'Activate',
}

export function directDisk(action: DiskAction): Call {
  return (store, input, _limits, { tasks }) => {
    const name = input.text('disk').trim()
    const newPath = input.optional('with').trim() || undefined
    const options = { newPath, force: input.flag('force'), sharedFilesystem: input.flag('shared') }
    return tasks.start('machines', `${titles[action]} disk ${name}`, async ({ signal, print }) => {
      print(showDirected(action, await store.admin.disks[action](name, { ...options, signal })))
    })
  }
}
