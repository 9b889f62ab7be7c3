// The published types lack these modules.
import '@tensorflow/tfjs-core/dist/register_all_gradients.js'
import '@tensorflow/tfjs-core/dist/public/chained_ops/register_all_chained_ops.js'

/** Does nothing, since this module's imports have registered the gradients. */
export async function registerGradients(): Promise<void> {}
