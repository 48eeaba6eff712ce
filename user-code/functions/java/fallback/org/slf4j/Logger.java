package org.slf4j;

/** The methods of SLF4J's logger that take no marker. */
public interface Logger {
    String getName();

    boolean isTraceEnabled();
    void trace(String message);
    void trace(String message, Throwable cause);
    void trace(String pattern, Object value);
    void trace(String pattern, Object first, Object second);
    void trace(String pattern, Object... values);

    boolean isDebugEnabled();
    void debug(String message);
    void debug(String message, Throwable cause);
    void debug(String pattern, Object value);
    void debug(String pattern, Object first, Object second);
    void debug(String pattern, Object... values);

    boolean isInfoEnabled();
    void info(String message);
    void info(String message, Throwable cause);
    void info(String pattern, Object value);
    void info(String pattern, Object first, Object second);
    void info(String pattern, Object... values);

    boolean isWarnEnabled();
    void warn(String message);
    void warn(String message, Throwable cause);
    void warn(String pattern, Object value);
    void warn(String pattern, Object first, Object second);
    void warn(String pattern, Object... values);

    boolean isErrorEnabled();
    void error(String message);
    void error(String message, Throwable cause);
    void error(String pattern, Object value);
    void error(String pattern, Object first, Object second);
    void error(String pattern, Object... values);
}
