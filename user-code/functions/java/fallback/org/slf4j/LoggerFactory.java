package org.slf4j;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.Locale;

/** Makes loggers that print from the level `info` up, and so write to the worker's log. */
public final class LoggerFactory {
    private LoggerFactory() {}

    public static Logger getLogger(Class<?> owner) {
        return getLogger(owner.getName());
    }

    public static Logger getLogger(String name) {
        Class<?>[] interfaces = {Logger.class};
        return (Logger) Proxy.newProxyInstance(
                Logger.class.getClassLoader(), interfaces, (logger, method, values) -> call(name, method, values));
    }

    private static Object call(String name, Method method, Object[] arguments) throws Exception {
        if (method.getDeclaringClass() == Object.class) {
            return method.invoke(name, arguments);
        }
        switch (method.getName()) {
            case "getName":
                return name;
            case "isTraceEnabled":
            case "isDebugEnabled":
                return false;
            case "trace":
            case "debug":
                return null;
            case "info":
            case "warn":
            case "error":
                Object[] values = method.isVarArgs()
                        ? (Object[]) arguments[1]
                        : Arrays.copyOfRange(arguments, 1, arguments.length);
                String level = method.getName().toUpperCase(Locale.ROOT);
                System.err.println(level + " " + name + ": " + format(String.valueOf(arguments[0]), values));
                return null;
            default:
                return true;
        }
    }

    private static String format(String pattern, Object[] values) {
        String[] pieces = pattern.split("\\{}", -1);
        StringBuilder text = new StringBuilder(pieces[0]);
        int count = values == null ? 0 : values.length;
        for (int at = 1; at < pieces.length; at++) {
            text.append(at <= count ? values[at - 1] : "{}").append(pieces[at]);
        }
        if (count >= pieces.length && values[count - 1] instanceof Throwable) {
            text.append(": ").append(values[count - 1]);
        }
        return text.toString();
    }
}
