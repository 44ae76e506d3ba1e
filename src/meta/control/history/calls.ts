/** The call by which a machine reports the history in its backups and journals. */

import { StoreError } from '../../../model/errors.ts'
import { reportKinds } from '../../../model/history/evidence.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import { markOf } from '../../../wire/marks.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'

const machineLengthMax = 255
const pathLengthMax = 4096

/** An odd character in a path must not cost the evidence, and must not reach a terminal or end a quoted command. */
function displayed(text: string, field: string, lengthMin: number, lengthMax: number): string {
  if (text.length >= lengthMin && text.length <= lengthMax) return text.replace(/[\p{Cc}"]/gu, '?')
  throw new StoreError('INVALID_ARGUMENT', `field ${field} must have ${lengthMin} to ${lengthMax} characters`)
}

export function createHistoryCalls(deps: HandlerDeps): Pick<MetaCalls, 'reportHistory'> {
  return {
    reportHistory: async (request, _ticket, caller) => {
      const report = {
        kind: nameOf(request.kind, reportKinds, 'kind'),
        machine: displayed(request.machine, 'machine', 1, machineLengthMax),
        path: displayed(request.path, 'path', 1, pathLengthMax),
        dataDirectory: displayed(request.dataDirectory, 'data_directory', 0, pathLengthMax),
        timeMs: safeCounter(request.timeMs, 'time_ms'),
        committedMs: safeCounter(request.committedMs, 'committed_ms'),
        incarnation: safeCounter(request.incarnation, 'incarnation'),
        index: safeCounter(request.index, 'index'),
        mark: markOf(request.mark),
      }
      requireLeader(deps)
      const { context, histories } = await caller.wait(deps.control.loadedLeader())
      const standing = await caller.wait(histories.files.judge(report))
      // A deposed leader would not know of its successor's hold.
      await caller.wait(context.barrier())
      return { standing, deletesHeld: context.deletesHeld || context.marksPending !== undefined }
    },
  }
}
