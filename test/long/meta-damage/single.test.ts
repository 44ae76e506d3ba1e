/** The damage matrix on a single process. */

import { describeMatrix } from './matrix.ts'

describeMatrix('a single process', ['a'], ['--single'])
