package org.apache.flink.table.functions;

import java.util.Map;
import org.apache.flink.metrics.MetricGroup;

/** What `open` learns about the job. */
public class FunctionContext {
    private final Map<String, String> parameters;
    private final ClassLoader loader;

    public FunctionContext(Map<String, String> parameters, ClassLoader loader) {
        this.parameters = parameters;
        this.loader = loader;
    }

    public String getJobParameter(String key, String otherwise) {
        return parameters.getOrDefault(key, otherwise);
    }

    public ClassLoader getUserCodeClassLoader() {
        return loader;
    }

    public MetricGroup getMetricGroup() {
        return new MetricGroup() {};
    }
}
