/** The damage matrix on one server. */

import { describeMatrix } from './matrix.ts'

describeMatrix('one server', ['a'])
